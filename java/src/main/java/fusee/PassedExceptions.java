package fusee;

import com.fasterxml.jackson.core.JsonGenerator;
import com.fasterxml.jackson.core.JsonParser;
import com.fasterxml.jackson.databind.BeanDescription;
import com.fasterxml.jackson.databind.DeserializationConfig;
import com.fasterxml.jackson.databind.DeserializationContext;
import com.fasterxml.jackson.databind.JavaType;
import com.fasterxml.jackson.databind.JsonDeserializer;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.JsonSerializer;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.SerializerProvider;
import com.fasterxml.jackson.databind.module.SimpleDeserializers;
import com.fasterxml.jackson.databind.module.SimpleModule;
import java.io.IOException;
import java.util.function.Supplier;

/** Stores an exception in the input of a step as the journal records one, under the key {@code $error}. */
final class PassedExceptions extends SimpleModule {
    static final String KEY = "$error";

    private static final String NAME = "fusee-passed-exceptions";

    PassedExceptions(Supplier<Failures> failures) {
        super(NAME);
        addSerializer(Throwable.class, new JsonSerializer<Throwable>() {
            @Override
            public void serialize(Throwable error, JsonGenerator out, SerializerProvider provider) throws IOException {
                out.writeStartObject();
                out.writeFieldName(KEY);
                out.writeRawValue(Json.of(failures.get().record(error, true)).text());
                out.writeEndObject();
            }
        });
        setDeserializers(new SimpleDeserializers() {
            @Override
            public JsonDeserializer<?> findBeanDeserializer(
                    JavaType type, DeserializationConfig config, BeanDescription bean) {
                return type.isThrowable() ? new Reader(failures.get(), type.getRawClass()) : null;
            }
        });
    }

    static boolean isIn(ObjectMapper mapper) {
        return mapper.getRegisteredModuleIds().contains(NAME);
    }

    private static final class Reader extends JsonDeserializer<Throwable> {
        private final Failures failures;
        private final Class<?> declared;

        Reader(Failures failures, Class<?> declared) {
            this.failures = failures;
            this.declared = declared;
        }

        @Override
        public Throwable deserialize(JsonParser in, DeserializationContext context) throws IOException {
            JsonNode stored = context.readTree(in).path(KEY);
            if (!stored.path("type").isTextual()) {
                throw new IOException("it is no recorded exception");
            }
            Wire.Failure failure = new Json(stored.toString()).as(Wire.Failure.class);
            Throwable copy = failures.copyOf(failure);
            // The workflow may have caught a checked exception in its unchecked wrapper.
            Throwable given = declared.isInstance(copy) ? copy : failures.restore(failure);
            if (!declared.isInstance(given)) {
                throw new IOException("its copy is no " + declared.getName() + "; declare it as an Exception");
            }
            return given;
        }
    }
}
