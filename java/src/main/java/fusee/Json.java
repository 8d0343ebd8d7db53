package fusee;

import com.fasterxml.jackson.annotation.JsonInclude;
import com.fasterxml.jackson.core.JsonFactory;
import com.fasterxml.jackson.core.JsonFactoryBuilder;
import com.fasterxml.jackson.core.JsonGenerator;
import com.fasterxml.jackson.core.JsonParser;
import com.fasterxml.jackson.core.JsonProcessingException;
import com.fasterxml.jackson.core.StreamReadConstraints;
import com.fasterxml.jackson.core.util.JsonRecyclerPools;
import com.fasterxml.jackson.databind.DeserializationContext;
import com.fasterxml.jackson.databind.DeserializationFeature;
import com.fasterxml.jackson.databind.JsonDeserializer;
import com.fasterxml.jackson.databind.JsonSerializer;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.PropertyNamingStrategies;
import com.fasterxml.jackson.databind.SerializationFeature;
import com.fasterxml.jackson.databind.SerializerProvider;
import com.fasterxml.jackson.databind.json.JsonMapper;
import com.fasterxml.jackson.databind.module.SimpleModule;
import com.fasterxml.jackson.datatype.jsr310.JavaTimeModule;
import fusee.errors.EncodeException;
import fusee.errors.EngineException;
import java.io.IOException;
import java.io.StringWriter;
import java.lang.ref.WeakReference;
import java.time.Duration;
import java.time.Instant;
import java.time.temporal.ChronoUnit;
import java.util.Map;
import java.util.concurrent.TimeUnit;
import java.util.function.Function;

/**
 * The text of a JSON value. It stays undecoded on its way, so that its numbers keep their digits.
 *
 * @param snapshot null unless {@link Snapshots} has written the text; it does not count for equality
 */
record Json(String text, WeakReference<Snapshots.Snapshot> snapshot) {
    static final Json NULL = new Json("null");

    private static final int DIGITS_MAX = 100;
    private static final int EXPONENT_DIGITS_MAX = 2;

    /** The mapper for the protocol. The application's values go through a {@link Codec}. */
    private static final ObjectMapper MAPPER = JsonMapper.builder(newFactory()
                    .streamReadConstraints(StreamReadConstraints.builder()
                            .maxNumberLength(Integer.MAX_VALUE)
                            .maxNameLength(Integer.MAX_VALUE)
                            .maxStringLength(Integer.MAX_VALUE)
                            .build())
                    .disable(JsonFactory.Feature.CANONICALIZE_FIELD_NAMES)
                    .build())
            .addModule(new JavaTimeModule())
            .addModule(new SimpleModule()
                    .addSerializer(Json.class, writing(Json::text))
                    .addSerializer(Duration.class, writing(duration -> "\"" + micros(duration) + "us\""))
                    .addDeserializer(Json.class, new Copier()))
            .propertyNamingStrategy(PropertyNamingStrategies.SNAKE_CASE)
            .defaultPropertyInclusion(
                    JsonInclude.Value.construct(JsonInclude.Include.NON_NULL, JsonInclude.Include.ALWAYS))
            .disable(SerializationFeature.WRITE_DATES_AS_TIMESTAMPS)
            .disable(DeserializationFeature.FAIL_ON_UNKNOWN_PROPERTIES)
            .enable(DeserializationFeature.READ_UNKNOWN_ENUM_VALUES_AS_NULL)
            .build();

    Json(String text) {
        this(text, null);
    }

    @Override
    public boolean equals(Object other) {
        return other instanceof Json json && text.equals(json.text);
    }

    @Override
    public int hashCode() {
        return text.hashCode();
    }

    /** By default, Jackson would allocate its buffers anew for the thread of each task. */
    static JsonFactoryBuilder newFactory() {
        return new JsonFactoryBuilder().recyclerPool(JsonRecyclerPools.newBoundedPool(16));
    }

    static Json of(Object message) {
        try {
            return new Json(MAPPER.writeValueAsString(message));
        } catch (JsonProcessingException e) {
            throw new EncodeException(e.getOriginalMessage(), e);
        }
    }

    <T> T as(Class<T> type) {
        try {
            return MAPPER.readValue(text, type);
        } catch (JsonProcessingException e) {
            throw new EngineException("this answer is not from Fusee: %.200s".formatted(text), e);
        }
    }

    Map<String, Json> members() throws JsonProcessingException {
        return MAPPER.readerForMapOf(Json.class).readValue(text);
    }

    static boolean isNull(Json value) {
        return value == null || value.equals(NULL);
    }

    /**
     * Reports whether a value surely has no number beyond the range of a double. The engine can then read it, because
     * {@link Codec} has checked its depth and its strings.
     */
    static boolean hasOrdinaryNumbers(Json value) {
        if (value == null || value.snapshot != null) { // A snapshot has no large number.
            return true;
        }
        String text = value.text;
        int digits = 0;
        int limit = DIGITS_MAX;
        boolean isQuoted = false;
        for (int i = 0; i < text.length() && digits <= limit; i++) {
            char c = text.charAt(i);
            if (c == '\\') {
                i++;
            } else if (c == '"') {
                isQuoted = !isQuoted;
            } else if (!isQuoted && c >= '0' && c <= '9') {
                digits++;
            } else if (!isQuoted && c != '+') {
                digits = 0;
                limit = c == 'e' || c == 'E' ? EXPONENT_DIGITS_MAX : DIGITS_MAX;
            }
        }
        return digits <= limit;
    }

    /** Rounds up, and keeps a duration between zero and 292 years. */
    private static long micros(Duration duration) {
        return -Math.floorDiv(-Math.max(0, TimeUnit.NANOSECONDS.convert(duration)), 1000);
    }

    static Instant instantOf(long micros) {
        return Instant.EPOCH.plus(micros, ChronoUnit.MICROS);
    }

    /** Refuses a name or an ID that a URL or UTF-8 would turn into another one. */
    static String name(String text) {
        if (text == null || text.isEmpty() || !isUnicode(text)) {
            throw new IllegalArgumentException(
                    "a name or an ID must be valid Unicode and not empty, unlike \"" + text + "\"");
        }
        return text;
    }

    static boolean isUnicode(String text) {
        for (int i = 0; i < text.length(); i++) {
            if (Character.isSurrogate(text.charAt(i)) && Character.isBmpCodePoint(text.codePointAt(i++))) {
                return false;
            }
        }
        return true;
    }

    private static <T> JsonSerializer<T> writing(Function<T, String> toJson) {
        return new JsonSerializer<>() {
            @Override
            public void serialize(T value, JsonGenerator out, SerializerProvider provider) throws IOException {
                out.writeRawValue(toJson.apply(value));
            }
        };
    }

    private static final class Copier extends JsonDeserializer<Json> {
        @Override
        public Json deserialize(JsonParser in, DeserializationContext context) throws IOException {
            if (in.currentToken().isNumeric() || in.currentToken().isBoolean()) {
                return new Json(in.getText());
            }
            var text = new StringWriter();
            try (JsonGenerator out = MAPPER.getFactory().createGenerator(text)) {
                do {
                    if (in.currentToken().isNumeric()) {
                        out.writeNumber(in.getText());
                    } else {
                        out.copyCurrentEvent(in);
                    }
                } while (!out.getOutputContext().inRoot() && in.nextToken() != null);
            }
            return new Json(text.toString());
        }

        @Override
        public Json getNullValue(DeserializationContext context) {
            return NULL;
        }
    }
}
