package fusee;

import com.fasterxml.jackson.annotation.JsonInclude;
import fusee.errors.EncodeException;
import fusee.errors.EngineException;
import java.io.StringWriter;
import java.lang.ref.WeakReference;
import java.time.Duration;
import java.time.Instant;
import java.time.temporal.ChronoUnit;
import java.util.Map;
import java.util.concurrent.TimeUnit;
import java.util.function.Function;
import tools.jackson.core.JacksonException;
import tools.jackson.core.JsonGenerator;
import tools.jackson.core.JsonParser;
import tools.jackson.core.JsonToken;
import tools.jackson.core.StreamReadConstraints;
import tools.jackson.core.TokenStreamFactory;
import tools.jackson.databind.DeserializationContext;
import tools.jackson.databind.DeserializationFeature;
import tools.jackson.databind.ObjectMapper;
import tools.jackson.databind.PropertyNamingStrategies;
import tools.jackson.databind.SerializationContext;
import tools.jackson.databind.ValueDeserializer;
import tools.jackson.databind.ValueSerializer;
import tools.jackson.databind.cfg.EnumFeature;
import tools.jackson.databind.module.SimpleModule;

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
    private static final ObjectMapper MAPPER = Mappers.newBuilder(Mappers.newFactory()
                    .streamReadConstraints(StreamReadConstraints.builder()
                            .maxNumberLength(Integer.MAX_VALUE)
                            .maxNameLength(Integer.MAX_VALUE)
                            .maxStringLength(Integer.MAX_VALUE)
                            .build())
                    .disable(TokenStreamFactory.Feature.CANONICALIZE_PROPERTY_NAMES)
                    .build())
            .addModule(new SimpleModule()
                    .addSerializer(Json.class, writing(Json::text))
                    .addSerializer(Duration.class, writing(duration -> "\"" + micros(duration) + "us\""))
                    .addDeserializer(Json.class, new Copier()))
            .propertyNamingStrategy(PropertyNamingStrategies.SNAKE_CASE)
            .changeDefaultPropertyInclusion(
                    _ -> JsonInclude.Value.construct(JsonInclude.Include.NON_NULL, JsonInclude.Include.ALWAYS))
            .disable(DeserializationFeature.FAIL_ON_UNKNOWN_PROPERTIES)
            .enable(EnumFeature.READ_UNKNOWN_ENUM_VALUES_AS_NULL)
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

    static Json of(Object message) {
        try {
            return new Json(MAPPER.writeValueAsString(message));
        } catch (JacksonException e) {
            throw new EncodeException(e.getOriginalMessage(), e);
        }
    }

    /** Reads the value at which a parser stands, or the rest of an object whose type's ID Jackson has taken. */
    static Json copyOf(JsonParser in) {
        if (in.currentToken().isNumeric() || in.currentToken().isBoolean()) {
            return new Json(in.getString());
        }
        var text = new StringWriter();
        try (JsonGenerator out = MAPPER.createGenerator(text)) {
            if (in.hasToken(JsonToken.PROPERTY_NAME) || in.hasToken(JsonToken.END_OBJECT)) {
                out.writeStartObject();
            }
            do {
                if (in.currentToken().isNumeric()) {
                    out.writeNumber(in.getString());
                } else {
                    out.copyCurrentEvent(in);
                }
            } while (!out.streamWriteContext().inRoot() && in.nextToken() != null);
        }
        return new Json(text.toString());
    }

    <T> T as(Class<T> type) {
        try {
            return MAPPER.readValue(text, type);
        } catch (JacksonException e) {
            throw new EngineException("this answer is not from Fusee: %.200s".formatted(text), e);
        }
    }

    Map<String, Json> members() {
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

    private static <T> ValueSerializer<T> writing(Function<T, String> toJson) {
        return new ValueSerializer<>() {
            @Override
            public void serialize(T value, JsonGenerator out, SerializationContext context) {
                out.writeRawValue(toJson.apply(value));
            }
        };
    }

    private static final class Copier extends ValueDeserializer<Json> {
        @Override
        public Json deserialize(JsonParser in, DeserializationContext context) {
            return copyOf(in);
        }

        @Override
        public Json getNullValue(DeserializationContext context) {
            return NULL;
        }
    }
}
