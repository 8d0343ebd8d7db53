package fusee;

import java.time.Instant;
import java.time.OffsetDateTime;
import java.time.temporal.ChronoUnit;
import java.util.HashMap;
import java.util.Iterator;
import java.util.List;
import java.util.Map;
import java.util.Optional;

/** The copy of its search attributes that a run's code reads. */
final class OwnSearch {
    private static final int HALF_MICROSECOND_NANOS = 500;

    private final Map<String, Json> values;
    private final Iterator<Map<String, Json>> recorded;

    OwnSearch(Wire.Event begin) {
        values = new HashMap<>(begin.search);
        recorded = begin.recorded.search.iterator();
    }

    /** Applies the code's changes. A replay takes the recorded ones instead. */
    void change(Map<String, Json> given) {
        values.putAll(recorded.hasNext() ? recorded.next() : given);
    }

    <T> Optional<T> get(String name, Class<T> type) {
        Json json = values.get(name);
        if (Json.isNull(json)) {
            return Optional.empty();
        }
        Object value = valueOf(json.as(Object.class));
        if (!type.isInstance(value)) {
            String found = value instanceof List ? "List" : value.getClass().getSimpleName();
            throw new IllegalArgumentException("it is a " + found + ", not a " + type.getSimpleName());
        }
        return Optional.of(type.cast(value));
    }

    private static Object valueOf(Object plain) {
        if (plain instanceof Map<?, ?> tagged) {
            Instant time =
                    OffsetDateTime.parse(String.valueOf(tagged.get("time"))).toInstant();
            return time.plusNanos(HALF_MICROSECOND_NANOS).truncatedTo(ChronoUnit.MICROS); // As the host stores it.
        }
        return plain instanceof Integer whole ? Long.valueOf(whole.longValue()) : plain;
    }
}
