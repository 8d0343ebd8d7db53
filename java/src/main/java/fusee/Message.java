package fusee;

import com.fasterxml.jackson.annotation.JsonValue;
import java.util.LinkedHashMap;
import java.util.Map;

/** A JSON object for the engine. {@link Wire} has a subclass for each message and command. */
class Message {
    @JsonValue
    final Map<String, Object> fields = new LinkedHashMap<>();

    /** Sets a field, unless the value is null. */
    final Message put(String key, Object value) {
        if (value != null) {
            fields.put(key, value);
        }
        return this;
    }

    /** Sets the fields of some options. The later ones override the earlier ones. */
    final Message putAll(Options... options) {
        for (Options one : options) {
            fields.putAll(one.fields);
        }
        return this;
    }

    final String type() {
        return (String) fields.get("type");
    }
}
