package fusee;

import java.sql.Array;
import java.sql.SQLException;
import java.sql.Timestamp;
import java.time.Instant;
import java.time.ZoneId;
import java.time.ZoneOffset;
import java.time.format.DateTimeFormatter;
import java.util.Date;
import java.util.regex.Pattern;
import tools.jackson.core.JsonGenerator;
import tools.jackson.core.JsonParser;
import tools.jackson.core.JsonToken;
import tools.jackson.databind.BeanProperty;
import tools.jackson.databind.DeserializationContext;
import tools.jackson.databind.JavaType;
import tools.jackson.databind.SerializationContext;
import tools.jackson.databind.ValueSerializer;
import tools.jackson.databind.deser.jdk.JavaUtilDateDeserializer;
import tools.jackson.databind.ext.sql.JavaSqlDateSerializer;
import tools.jackson.databind.ext.sql.JavaSqlTimestampDeserializer;
import tools.jackson.databind.module.SimpleModule;
import tools.jackson.databind.ser.jdk.JavaUtilDateSerializer;

/** Stores the values of a row that Jackson would round, move to another day, or follow into their connection. */
@SuppressWarnings("JavaUtilDate")
final class JdbcValues {
    private static final DateTimeFormatter WITH_NANOS =
            DateTimeFormatter.ofPattern("uuuu-MM-dd'T'HH:mm:ss.SSSSSSSSSxxx").withZone(ZoneOffset.UTC);

    /** Jackson reads any other text to the millisecond, and stored runs depend on that. */
    private static final Pattern HAS_NANOS = Pattern.compile(".*\\.\\d{9}\\+00:00");

    private JdbcValues() {}

    /** Without {@code isExact}, as below format level 7, the module only writes a java.sql.Date as its day. */
    static SimpleModule module(boolean isExact) {
        var module = new SimpleModule("fusee-jdbc").addSerializer(java.sql.Date.class, new DayWriter(null, isExact));
        if (!isExact) {
            return module;
        }
        return module.addSerializer(Array.class, new ArrayWriter())
                .addSerializer(Timestamp.class, new TimestampWriter())
                .addDeserializer(Timestamp.class, new JavaSqlTimestampDeserializer() {
                    @Override
                    public Timestamp deserialize(JsonParser in, DeserializationContext context) {
                        return hasNanos(in) ? timestampOf(in) : super.deserialize(in, context);
                    }
                })
                .addDeserializer(Date.class, new JavaUtilDateDeserializer() {
                    @Override
                    public Date deserialize(JsonParser in, DeserializationContext context) {
                        return hasNanos(in) ? timestampOf(in) : super.deserialize(in, context);
                    }
                });
    }

    private static boolean hasNanos(JsonParser in) {
        return in.hasToken(JsonToken.VALUE_STRING)
                && HAS_NANOS.matcher(in.getString()).matches();
    }

    private static Timestamp timestampOf(JsonParser in) {
        return Timestamp.from(WITH_NANOS.parse(in.getString(), Instant::from));
    }

    private static final class TimestampWriter extends JavaUtilDateSerializer {
        @Override
        public void serialize(Date value, JsonGenerator out, SerializationContext context) {
            if (((Timestamp) value).getNanos() % 1_000_000 == 0) {
                super.serialize(value, out, context);
            } else {
                out.writeString(WITH_NANOS.format(value.toInstant()));
            }
        }
    }

    /** Jackson reads a bare day as midnight in UTC. Where that would change a declared date, this writes the local time too. */
    private static final class DayWriter extends JavaSqlDateSerializer {
        /** Null outside a field. */
        private final JavaType fieldType;

        private final boolean isExact;

        DayWriter(JavaType fieldType, boolean isExact) {
            this.fieldType = fieldType;
            this.isExact = isExact;
        }

        @Override
        public ValueSerializer<?> createContextual(SerializationContext context, BeanProperty field) {
            ValueSerializer<?> formatted = super.createContextual(context, field);
            return field != null && formatted instanceof DayWriter
                    ? new DayWriter(field.getType(), isExact)
                    : formatted;
        }

        @Override
        public void serialize(java.sql.Date value, JsonGenerator out, SerializationContext context) {
            JavaType type = fieldType == null ? (JavaType) context.getAttribute(JavaType.class) : fieldType;
            while (type != null && type.getContentType() != null) {
                type = type.getContentType();
            }
            Class<?> declared = type == null ? Object.class : type.getRawClass();
            var local = Instant.ofEpochMilli(value.getTime()).atZone(ZoneId.systemDefault());
            int offset = local.getOffset().getTotalSeconds();
            if (_asTimestamp(context)) {
                super.serialize(value, out, context);
            } else if (isExact
                    && ((declared == java.sql.Date.class && offset < 0) || (declared == Date.class && offset != 0))) {
                out.writeString(DateTimeFormatter.ISO_OFFSET_DATE_TIME.format(local));
            } else {
                out.writeString(value.toString());
            }
        }
    }

    private static final class ArrayWriter extends ValueSerializer<Array> {
        @Override
        public void serialize(Array value, JsonGenerator out, SerializationContext context) {
            try {
                context.writeValue(out, value.getArray());
            } catch (SQLException e) {
                throw new IllegalArgumentException(
                        "cannot read an SQL array (" + e.getMessage() + "); call its getArray in the step", e);
            }
        }
    }
}
