package fusee;

import com.fasterxml.jackson.core.JsonGenerator;
import com.fasterxml.jackson.core.JsonParser;
import com.fasterxml.jackson.core.JsonToken;
import com.fasterxml.jackson.databind.BeanProperty;
import com.fasterxml.jackson.databind.DeserializationContext;
import com.fasterxml.jackson.databind.JavaType;
import com.fasterxml.jackson.databind.JsonMappingException;
import com.fasterxml.jackson.databind.JsonSerializer;
import com.fasterxml.jackson.databind.SerializerProvider;
import com.fasterxml.jackson.databind.deser.std.DateDeserializers;
import com.fasterxml.jackson.databind.module.SimpleModule;
import com.fasterxml.jackson.databind.ser.std.DateSerializer;
import com.fasterxml.jackson.databind.ser.std.SqlDateSerializer;
import java.io.IOException;
import java.sql.Array;
import java.sql.SQLException;
import java.sql.Timestamp;
import java.time.Instant;
import java.time.ZoneId;
import java.time.ZoneOffset;
import java.time.format.DateTimeFormatter;
import java.util.Date;
import java.util.regex.Pattern;

/** Stores the values of a row that Jackson would round, move to another day, or follow into their connection. */
@SuppressWarnings("JavaUtilDate")
final class JdbcValues {
    private static final DateTimeFormatter WITH_NANOS =
            DateTimeFormatter.ofPattern("uuuu-MM-dd'T'HH:mm:ss.SSSSSSSSSxxx").withZone(ZoneOffset.UTC);

    /** Jackson reads any other text to the millisecond, and stored runs depend on that. */
    private static final Pattern HAS_NANOS = Pattern.compile(".*\\.\\d{9}\\+00:00");

    private JdbcValues() {}

    static SimpleModule module() {
        return new SimpleModule("fusee-jdbc")
                .addSerializer(Array.class, new ArrayWriter())
                .addSerializer(java.sql.Date.class, new DayWriter(null))
                .addSerializer(Timestamp.class, new TimestampWriter())
                .addDeserializer(Timestamp.class, new DateDeserializers.TimestampDeserializer() {
                    @Override
                    public Timestamp deserialize(JsonParser in, DeserializationContext context) throws IOException {
                        return hasNanos(in) ? timestampOf(in) : super.deserialize(in, context);
                    }
                })
                .addDeserializer(Date.class, new DateDeserializers.DateDeserializer() {
                    @Override
                    public Date deserialize(JsonParser in, DeserializationContext context) throws IOException {
                        return hasNanos(in) ? timestampOf(in) : super.deserialize(in, context);
                    }
                });
    }

    private static boolean hasNanos(JsonParser in) throws IOException {
        return in.hasToken(JsonToken.VALUE_STRING)
                && HAS_NANOS.matcher(in.getText()).matches();
    }

    private static Timestamp timestampOf(JsonParser in) throws IOException {
        return Timestamp.from(WITH_NANOS.parse(in.getText(), Instant::from));
    }

    private static final class TimestampWriter extends DateSerializer {
        @Override
        public void serialize(Date value, JsonGenerator out, SerializerProvider provider) throws IOException {
            if (((Timestamp) value).getNanos() % 1_000_000 == 0) {
                super.serialize(value, out, provider);
            } else {
                out.writeString(WITH_NANOS.format(value.toInstant()));
            }
        }
    }

    /** Jackson reads a bare day as midnight in UTC. Where that would change a declared date, this writes the local time too. */
    private static final class DayWriter extends SqlDateSerializer {
        /** Null outside a field. */
        private final JavaType fieldType;

        DayWriter(JavaType fieldType) {
            this.fieldType = fieldType;
        }

        @Override
        public JsonSerializer<?> createContextual(SerializerProvider provider, BeanProperty field)
                throws JsonMappingException {
            JsonSerializer<?> formatted = super.createContextual(provider, field);
            return field != null && formatted instanceof DayWriter ? new DayWriter(field.getType()) : formatted;
        }

        @Override
        public void serialize(java.sql.Date value, JsonGenerator out, SerializerProvider provider) throws IOException {
            JavaType type = fieldType == null ? (JavaType) provider.getAttribute(JavaType.class) : fieldType;
            while (type != null && type.getContentType() != null) {
                type = type.getContentType();
            }
            Class<?> declared = type == null ? Object.class : type.getRawClass();
            var local = Instant.ofEpochMilli(value.getTime()).atZone(ZoneId.systemDefault());
            int offset = local.getOffset().getTotalSeconds();
            if (!_asTimestamp(provider)
                    && ((declared == java.sql.Date.class && offset < 0) || (declared == Date.class && offset != 0))) {
                out.writeString(DateTimeFormatter.ISO_OFFSET_DATE_TIME.format(local));
            } else {
                super.serialize(value, out, provider);
            }
        }
    }

    private static final class ArrayWriter extends JsonSerializer<Array> {
        @Override
        public void serialize(Array value, JsonGenerator out, SerializerProvider provider) throws IOException {
            try {
                provider.defaultSerializeValue(value.getArray(), out);
            } catch (SQLException e) {
                throw new IOException(
                        "cannot read an SQL array (" + e.getMessage() + "); call its getArray in the step", e);
            }
        }
    }
}
