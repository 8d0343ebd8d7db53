package fusee.conformance;

import fusee.Retry;
import java.lang.reflect.Method;
import java.time.Duration;
import java.time.Instant;
import java.time.ZoneId;
import java.time.temporal.ChronoUnit;
import java.util.List;
import java.util.Map;
import java.util.stream.Stream;
import tools.jackson.core.type.TypeReference;
import tools.jackson.databind.JsonNode;
import tools.jackson.databind.ObjectMapper;
import tools.jackson.databind.node.NullNode;

/** An instruction or a request. Which fields it has depends on its kind. */
record Fields(JsonNode node) {
    static final ObjectMapper MAPPER = new ObjectMapper();

    private static final Map<String, ChronoUnit> UNITS = Map.of(
            "ms",
            ChronoUnit.MILLIS,
            "s",
            ChronoUnit.SECONDS,
            "m",
            ChronoUnit.MINUTES,
            "h",
            ChronoUnit.HOURS,
            "d",
            ChronoUnit.DAYS);

    static JsonNode json(Object value) {
        return MAPPER.valueToTree(value);
    }

    boolean has(String name) {
        return node.has(name);
    }

    JsonNode get(String name) {
        return node.has(name) ? node.get(name) : NullNode.instance;
    }

    String text(String name) {
        return node.path(name).asString("");
    }

    boolean is(String name) {
        return node.path(name).booleanValue(false);
    }

    int number(String name) {
        return node.path(name).intValue(0);
    }

    Fields at(String name) {
        return new Fields(node.path(name));
    }

    List<Fields> items() {
        return node.valueStream().map(Fields::new).toList();
    }

    Instant time(String name) {
        return Instant.ofEpochMilli(get(name).longValue());
    }

    Duration duration(String name) {
        return Duration.of(
                Long.parseLong(text(name).replaceAll("[a-z]", "")),
                UNITS.get(text(name).replaceAll("\\d", "")));
    }

    Map<String, Object> map(String name) {
        return MAPPER.convertValue(get(name), new TypeReference<>() {});
    }

    /** Calls the method {@code withName} for each field, which has its name and its form from the host protocol. */
    @SuppressWarnings("unchecked")
    <T> T applyTo(T options, String... without) {
        for (var field : node.properties()) {
            String name = field.getKey();
            if (List.of(without).contains(name)) {
                continue;
            }
            String setter = name.equals("tz") ? "withZone" : "with" + name.replace("_", "");
            Method method = Stream.of(options.getClass().getMethods())
                    .filter(one -> one.getName().equalsIgnoreCase(setter))
                    .findFirst()
                    .orElseThrow();
            try {
                options = (T) method.invoke(options, convert(name, method.getParameterTypes()[0]));
            } catch (ReflectiveOperationException e) {
                throw new IllegalStateException(e);
            }
        }
        return options;
    }

    private Object convert(String name, Class<?> type) {
        if (type == Retry.class) {
            JsonNode attempts = get(name).path("attempts");
            return at(name).applyTo(
                            attempts.isNull() ? Retry.unlimited() : Retry.attempts(attempts.asInt(3)), "attempts");
        }
        if (type == ZoneId.class) {
            return ZoneId.of(text(name));
        }
        return type == Duration.class ? duration(name) : MAPPER.convertValue(get(name), type);
    }
}
