package fusee;

import java.util.function.Supplier;
import tools.jackson.core.JsonGenerator;
import tools.jackson.core.JsonParser;
import tools.jackson.databind.BeanDescription;
import tools.jackson.databind.DeserializationConfig;
import tools.jackson.databind.DeserializationContext;
import tools.jackson.databind.JavaType;
import tools.jackson.databind.JsonNode;
import tools.jackson.databind.ObjectMapper;
import tools.jackson.databind.SerializationContext;
import tools.jackson.databind.ValueDeserializer;
import tools.jackson.databind.ValueSerializer;
import tools.jackson.databind.module.SimpleDeserializers;
import tools.jackson.databind.module.SimpleModule;

/**
 * Stores an exception in the input of a step, or in a field of another exception, as the journal records one, under the
 * key {@code $error}.
 */
final class PassedExceptions extends SimpleModule {
    static final String KEY = "$error";

    PassedExceptions(Supplier<Failures> failures) {
        super("fusee-passed-exceptions");
        addSerializer(Throwable.class, new ValueSerializer<Throwable>() {
            @Override
            public void serialize(Throwable error, JsonGenerator out, SerializationContext context) {
                ExceptionState.checkNesting(error);
                out.writeStartObject();
                out.writeName(KEY);
                out.writeRawValue(Json.of(failures.get().record(error, true)).text());
                out.writeEndObject();
            }
        });
        setDeserializers(new SimpleDeserializers() {
            @Override
            public ValueDeserializer<?> findBeanDeserializer(
                    JavaType type, DeserializationConfig config, BeanDescription.Supplier bean) {
                return type.isThrowable() ? new Reader(failures.get(), type.getRawClass()) : null;
            }
        });
    }

    static boolean isIn(ObjectMapper mapper) {
        return mapper.registeredModules().stream().anyMatch(PassedExceptions.class::isInstance);
    }

    private static final class Reader extends ValueDeserializer<Throwable> {
        private final Failures failures;
        private final Class<?> declared;

        Reader(Failures failures, Class<?> declared) {
            this.failures = failures;
            this.declared = declared;
        }

        @Override
        public Throwable deserialize(JsonParser in, DeserializationContext context) {
            JsonNode stored = context.readTree(in).path(KEY);
            if (!stored.path("type").isString()) {
                throw new IllegalArgumentException("it is no recorded exception");
            }
            Wire.Failure failure = new Json(stored.toString()).as(Wire.Failure.class);
            Throwable copy = failures.copyOf(failure);
            // The workflow may have caught a checked exception in its unchecked wrapper.
            Throwable given = declared.isInstance(copy) ? copy : failures.restore(failure);
            if (!declared.isInstance(given)) {
                throw new IllegalArgumentException(
                        "its copy is no " + declared.getName() + "; declare it as an Exception");
            }
            return given;
        }
    }
}
