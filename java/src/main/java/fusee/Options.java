package fusee;

import com.fasterxml.jackson.annotation.JsonValue;
import fusee.errors.EncodeException;
import java.math.BigDecimal;
import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;
import java.time.OffsetDateTime;
import java.time.ZoneId;
import java.time.ZoneOffset;
import java.time.ZonedDateTime;
import java.time.temporal.TemporalAccessor;
import java.util.Date;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;

/** The base of the immutable options. It has the fields that are set, under their names on the wire. */
abstract class Options {
    @JsonValue
    final Map<String, Object> fields;

    Options(Map<String, Object> fields) {
        this.fields = fields;
    }

    static Map<String, Object> fieldsOf(Object... keysAndValues) {
        var fields = new LinkedHashMap<String, Object>();
        for (int i = 0; i < keysAndValues.length; i += 2) {
            var key = (String) keysAndValues[i];
            fields.put(key, checked(key, keysAndValues[i + 1]));
        }
        return fields;
    }

    final Map<String, Object> with(String key, Object value) {
        var copy = new LinkedHashMap<>(fields);
        copy.put(key, checked(key, value));
        return copy;
    }

    /** Returns a private copy of an option's value, or refuses one that would change on its way. */
    static Object checked(String key, Object value) {
        if (value == null
                || (value instanceof Duration duration && duration.isNegative() && !key.equals("delay"))
                || (value instanceof Double number && !Double.isFinite(number))
                || (value instanceof Integer count && count < 1 && key.equals("attempts"))
                || (value instanceof String text && !Json.isUnicode(text))) {
            throw new IllegalArgumentException("the option " + key + " must not be " + value);
        }
        if (value instanceof Map<?, ?> map) {
            var copy = new TreeMap<String, Object>();
            map.forEach((name, item) -> copy.put(Json.name((String) name), checked(key + "." + name, item)));
            return copy;
        }
        if (value instanceof List<?> list) {
            return list.stream().map(item -> checked(key, item)).toList();
        }
        if (value instanceof Path) {
            return value.toString();
        }
        if (value instanceof ZoneId zone
                && zone.normalized() instanceof ZoneOffset offset
                && offset.getTotalSeconds() % 3600 == 0) {
            int hours = offset.getTotalSeconds() / 3600; // The zone database has these with the opposite sign.
            return hours == 0 ? "UTC" : (hours < 0 ? "Etc/GMT+" : "Etc/GMT") + -hours;
        }
        return value;
    }

    static Map<String, Json> memo(Map<String, ?> values) {
        var encoded = new TreeMap<String, Json>();
        values.forEach((name, value) -> encoded.put(name, Codec.DEFAULT.encodeUntyped(value)));
        return encoded;
    }

    /** Encodes search attributes. A time and a decimal would otherwise become texts, and compare as such. */
    static Map<String, Json> search(Map<String, ?> attributes) {
        Map<String, Json> encoded = memo(attributes);
        attributes.forEach((name, value) -> {
            if (value instanceof Instant || value instanceof OffsetDateTime || value instanceof ZonedDateTime) {
                encoded.put(name, Json.of(Map.of("time", Instant.from((TemporalAccessor) value))));
            } else if (value instanceof Date) {
                encoded.put(name, Json.of(Map.of("time", value)));
            } else if ((value instanceof Double || value instanceof Float)
                    && !Double.isFinite(((Number) value).doubleValue())) {
                throw new EncodeException("the search attribute " + name + " must be finite, not " + value, null);
            } else if (value instanceof BigDecimal) {
                encoded.put(name, Json.of(value));
            }
        });
        return encoded;
    }

    @Override
    public boolean equals(Object other) {
        return other instanceof Options options && getClass().isInstance(other) && fields.equals(options.fields);
    }

    @Override
    public int hashCode() {
        return fields.hashCode();
    }

    @Override
    public String toString() {
        return getClass().getSimpleName() + Json.of(fields).text();
    }
}
