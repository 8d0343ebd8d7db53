package fusee;

import com.fasterxml.jackson.annotation.JsonValue;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import tools.jackson.core.io.JsonStringEncoder;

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

    /** Sets the fields of some options. The later ones override the earlier ones, but maps add up. */
    final Message putAll(Options... options) {
        for (Options one : options) {
            one.fields.forEach((key, value) -> fields.merge(key, value, Message::merged));
        }
        return this;
    }

    private static Object merged(Object earlier, Object later) {
        if (earlier instanceof Map<?, ?> a && later instanceof Map<?, ?> b) {
            var both = new TreeMap<Object, Object>(a);
            both.putAll(b);
            return both;
        }
        return later;
    }

    final String type() {
        return (String) fields.get("type");
    }

    /** Appends the JSON. Each step sends three messages, so their usual values bypass the mapper. */
    final StringBuilder appendTo(StringBuilder out) {
        out.append('{');
        String separator = "";
        for (var field : fields.entrySet()) {
            append(out.append(separator), field.getKey());
            append(out.append(':'), field.getValue());
            separator = ",";
        }
        return out.append('}');
    }

    private static void append(StringBuilder out, Object value) {
        switch (value) {
            case String text -> {
                JsonStringEncoder.getInstance().quoteAsString(text, out.append('"'));
                out.append('"');
            }
            case Long _, Boolean _ -> out.append(value);
            case Message message -> message.appendTo(out);
            case List<?> items -> {
                out.append('[');
                String separator = "";
                for (Object item : items) {
                    append(out.append(separator), item);
                    separator = ",";
                }
                out.append(']');
            }
            case Json json -> out.append(json.text());
            case null, default -> out.append(Json.of(value).text());
        }
    }
}
