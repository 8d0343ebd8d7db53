package fusee;

import com.fasterxml.jackson.annotation.JsonFormat;
import java.time.Duration;
import java.time.Instant;
import java.time.LocalDate;
import java.time.OffsetDateTime;
import java.time.ZonedDateTime;
import java.util.Calendar;
import java.util.Date;
import java.util.List;
import java.util.regex.Pattern;
import tools.jackson.core.JsonParser;
import tools.jackson.core.JsonToken;
import tools.jackson.databind.BeanDescription;
import tools.jackson.databind.BeanProperty;
import tools.jackson.databind.DeserializationConfig;
import tools.jackson.databind.DeserializationContext;
import tools.jackson.databind.ValueDeserializer;
import tools.jackson.databind.cfg.DateTimeFeature;
import tools.jackson.databind.deser.ValueDeserializerModifier;
import tools.jackson.databind.deser.std.DelegatingDeserializer;

/** Refuses the scalars at which Jackson would guess: a primitive that is missing, and a time that has no unit. */
final class Guesses extends ValueDeserializerModifier {
    /** Jackson reads a number as one of these in seconds, milliseconds or days. */
    private static final List<Class<?>> TIMES = List.of(
            Duration.class,
            Instant.class,
            OffsetDateTime.class,
            ZonedDateTime.class,
            LocalDate.class,
            Date.class,
            Calendar.class);

    private static final Pattern NUMBER = Pattern.compile("\\s*-?\\d+(\\.\\d*)?\\s*");

    private final boolean refusesBareNumbers;

    Guesses(boolean refusesBareNumbers) {
        this.refusesBareNumbers = refusesBareNumbers;
    }

    @Override
    public ValueDeserializer<?> modifyDeserializer(
            DeserializationConfig config, BeanDescription.Supplier bean, ValueDeserializer<?> reader) {
        Class<?> type = bean.getBeanClass();
        if (type.isPrimitive()) {
            return new PrimitiveReader(reader);
        }
        // An application states the unit if it brings its own reader, or has the mapper write numbers.
        boolean guesses = TIMES.stream().anyMatch(time -> time.isAssignableFrom(type))
                && Differences.isOfJdk(type)
                && (reader.getClass().getName().startsWith("tools.jackson.")
                        || reader.getClass().getNestHost() == JdbcValues.class)
                && (type == Duration.class || !config.isEnabled(DateTimeFeature.WRITE_DATES_AS_TIMESTAMPS));
        return refusesBareNumbers && guesses ? new TimeReader(reader) : reader;
    }

    private static final class PrimitiveReader extends DelegatingDeserializer {
        PrimitiveReader(ValueDeserializer<?> reader) {
            super(reader);
        }

        @Override
        protected ValueDeserializer<?> newDelegatingInstance(ValueDeserializer<?> reader) {
            return new PrimitiveReader(reader);
        }

        /** Jackson would pass zero to the constructor. */
        @Override
        public Object getAbsentValue(DeserializationContext context) {
            return getNullValue(context);
        }
    }

    private static final class TimeReader extends DelegatingDeserializer {
        TimeReader(ValueDeserializer<?> reader) {
            super(reader);
        }

        @Override
        protected ValueDeserializer<?> newDelegatingInstance(ValueDeserializer<?> reader) {
            return new TimeReader(reader);
        }

        /** A field's format may say what a number means. */
        @Override
        public ValueDeserializer<?> createContextual(DeserializationContext context, BeanProperty field) {
            ValueDeserializer<?> reader = super.createContextual(context, field);
            JsonFormat.Value format = findFormatOverrides(context, field, handledType());
            return format.hasPattern() || format.getShape().isNumeric() ? reader.getDelegatee() : reader;
        }

        @Override
        public Object deserialize(JsonParser in, DeserializationContext context) {
            if (in.currentToken().isNumeric()
                    || (in.hasToken(JsonToken.VALUE_STRING)
                            && NUMBER.matcher(in.getString()).matches())) {
                return context.reportInputMismatch(
                        this,
                        "a bare number has no unit; send the %s as a text of ISO 8601, or give the field a @JsonFormat",
                        handledType().getSimpleName());
            }
            return super.deserialize(in, context);
        }
    }
}
