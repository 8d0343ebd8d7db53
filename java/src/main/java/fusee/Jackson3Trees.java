package fusee;

import com.fasterxml.jackson.core.JsonGenerator;
import com.fasterxml.jackson.core.JsonParser;
import com.fasterxml.jackson.databind.BeanDescription;
import com.fasterxml.jackson.databind.DeserializationConfig;
import com.fasterxml.jackson.databind.DeserializationContext;
import com.fasterxml.jackson.databind.JavaType;
import com.fasterxml.jackson.databind.JsonDeserializer;
import com.fasterxml.jackson.databind.JsonMappingException;
import com.fasterxml.jackson.databind.JsonSerializer;
import com.fasterxml.jackson.databind.SerializationConfig;
import com.fasterxml.jackson.databind.SerializerProvider;
import com.fasterxml.jackson.databind.deser.Deserializers;
import com.fasterxml.jackson.databind.module.SimpleModule;
import com.fasterxml.jackson.databind.ser.Serializers;
import java.io.IOException;
import java.lang.reflect.Method;
import java.util.Objects;

/** Stores the trees of Jackson 3 as their JSON. It uses reflection, so that the SDK does not depend on Jackson 3. */
final class Jackson3Trees extends SimpleModule {
    private static final String PACKAGE = "tools.jackson.databind.";
    private static final String NODE = PACKAGE + "JsonNode";

    @Override
    public void setupModule(SetupContext context) {
        context.addSerializers(new Serializers.Base() {
            @Override
            public JsonSerializer<?> findSerializer(SerializationConfig config, JavaType type, BeanDescription bean) {
                return isTree(type.getRawClass()) ? new TreeWriter() : null;
            }
        });
        context.addDeserializers(new Deserializers.Base() {
            @Override
            public JsonDeserializer<?> findBeanDeserializer(
                    JavaType type, DeserializationConfig config, BeanDescription bean) {
                return isTree(type.getRawClass()) ? new TreeReader(type.getRawClass()) : null;
            }
        });
    }

    private static boolean isTree(Class<?> type) {
        return type != null && (type.getName().equals(NODE) || isTree(type.getSuperclass()));
    }

    private static final class TreeWriter extends JsonSerializer<Object> {
        @Override
        public void serialize(Object tree, JsonGenerator out, SerializerProvider provider) throws IOException {
            String text = tree.toString();
            out.writeRawValue(text.isEmpty() ? "null" : text); // A MissingNode has no text.
        }
    }

    private static final class TreeReader extends JsonDeserializer<Object> {
        private final Object reader;
        private final Method readValue;

        TreeReader(Class<?> type) {
            try {
                Class<?> mapper = Class.forName(PACKAGE + "ObjectMapper", true, type.getClassLoader());
                Class<?> feature = Class.forName(PACKAGE + "DeserializationFeature", true, type.getClassLoader());
                Object rounding = mapper.getMethod("readerFor", Class.class)
                        .invoke(mapper.getConstructor().newInstance(), type);
                Object exact = feature.getField("USE_BIG_DECIMAL_FOR_FLOATS").get(null);
                reader = rounding.getClass().getMethod("with", feature).invoke(rounding, exact);
                readValue = reader.getClass().getMethod("readValue", String.class);
            } catch (ReflectiveOperationException e) {
                throw new IllegalArgumentException("cannot call Jackson 3: " + causeOf(e), e);
            }
        }

        @Override
        public Object deserialize(JsonParser in, DeserializationContext context) throws IOException {
            return read(context.readTree(in).toString(), context);
        }

        @Override
        public Object getNullValue(DeserializationContext context) throws JsonMappingException {
            return read("null", context);
        }

        @Override
        public Object getAbsentValue(DeserializationContext context) {
            return null;
        }

        @Override
        public boolean isCachable() {
            return true;
        }

        private Object read(String json, DeserializationContext context) throws JsonMappingException {
            try {
                return readValue.invoke(reader, json);
            } catch (ReflectiveOperationException e) {
                throw JsonMappingException.from(context, causeOf(e).getMessage(), e);
            }
        }

        private static Throwable causeOf(ReflectiveOperationException error) {
            return Objects.requireNonNullElse(error.getCause(), error);
        }
    }
}
