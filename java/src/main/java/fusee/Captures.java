package fusee;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.File;
import java.io.Serializable;
import java.lang.System.Logger.Level;
import java.lang.reflect.Field;
import java.lang.reflect.Modifier;
import java.net.URI;
import java.nio.file.Path;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collection;
import java.util.HashMap;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.UUID;
import java.util.concurrent.ConcurrentHashMap;

/** Watches what the lambdas of one run's steps have captured, because the journal cannot record that. */
final class Captures {
    private static final int DEPTH_MAX = 4;

    private static final int ITEMS_MAX = 100;

    private static final Set<String> PLAIN_PACKAGES = Set.of("java.lang", "java.math", "java.time", "java.util");

    /** The containers that only one thread may use. */
    private static final Set<Class<?>> UNSHARED = Set.of(
            ArrayList.class,
            java.util.LinkedList.class,
            ArrayDeque.class,
            HashSet.class,
            LinkedHashSet.class,
            TreeSet.class,
            HashMap.class,
            LinkedHashMap.class,
            TreeMap.class);

    private record Call(String name, List<Object> captured, List<Field> fields, int state, String site) {
        boolean hasChanged() {
            return state != stateOf(captured, fields);
        }
    }

    /** A lambda, with all that the journal knows about its call. */
    private record Recorded(Class<?> lambda, String name, UUID inputDigest) {}

    private final Execution execution;
    private final Map<Class<?>, String> sites = new HashMap<>(); // By the lambda.
    private final Map<Recorded, Object> firstCalls = new HashMap<>(); // The size of the journal bounds this.
    private final List<Call> ofTurn = new ArrayList<>();
    private final Set<String> warned = ConcurrentHashMap.newKeySet();

    Captures(Execution execution) {
        this.execution = execution;
    }

    /** Notes a call of a step, and returns its code with a check after it. */
    Attempt.Code watch(String name, Serializable function, Json input, Attempt.Code code) {
        List<Object> captured = Signature.capturedBy(function);
        if (captured.isEmpty()) {
            return code;
        }
        UUID digest = input == null ? null : UUID.nameUUIDFromBytes(input.text().getBytes(UTF_8));
        Object identity = identityOf(function);
        Object first = firstCalls.putIfAbsent(new Recorded(function.getClass(), name, digest), identity);
        if (first != null && !first.equals(identity)) {
            throw execution.refuse("two calls of the step \"" + name + "\" that differ only in what their lambda has"
                    + " captured, which a replay in another order would swap; pass that as the input, or put the item's"
                    + " ID into the step's name");
        }
        if (execution.turn.message.replaying) {
            return code;
        }
        List<Field> fields = Signature.fieldsReadBy(function);
        int state = stateOf(captured, fields);
        if (state == 0) {
            return code;
        }
        String site = sites.computeIfAbsent(function.getClass(), lambda -> Sites.here());
        var call = new Call(name, captured, fields, state, site);
        ofTurn.add(call);
        return (codec, recorded) -> {
            Json result = code.call(codec, recorded);
            if (call.hasChanged()) {
                warnOnce("a container or a field that the step at " + call.site
                        + " has captured has changed during the step, which no replay"
                        + " repeats; pass data as the input, and return it as the result");
            }
            return result;
        };
    }

    /** Returns a value that is equal for two instances of a lambda that have captured equal objects. */
    private static Object identityOf(Object value) {
        if (value instanceof Serializable lambda && value.getClass().isSynthetic()) {
            return List.of(
                    lambda.getClass(),
                    Signature.capturedBy(lambda).stream()
                            .map(Captures::identityOf)
                            .toList());
        }
        return value;
    }

    /** Holds the run if its code has changed what a step is about to read on another thread. */
    void checkTurn() {
        for (Call call : ofTurn) {
            if (call.hasChanged()) {
                execution.hold("a change of a container or a field that the step \"" + call.name + "\" at " + call.site
                        + " has captured, before that step has run; pass it as the input, which is copied");
            }
        }
        ofTurn.clear();
    }

    private void warnOnce(String text) {
        if (warned.add(text)) {
            execution.log(Level.WARNING, text, null);
        }
    }

    /** Returns a hash of the captured containers and of the fields that the step reads, or 0 if none can change. */
    private static int stateOf(List<Object> captured, List<Field> fields) {
        var values = new ArrayList<>(captured);
        int state = 0;
        for (Field field : fields) {
            for (Object owner : captured) {
                if (field.getDeclaringClass().isInstance(owner)) {
                    Object value = valueOf(field, owner);
                    values.add(value);
                    if (!Modifier.isFinal(field.getModifiers())) {
                        state = 31 * state
                                + 1
                                + (isPlain(value) ? value.toString().hashCode() : System.identityHashCode(value));
                    }
                }
            }
        }
        return 31 * state + stateOfContainers(values);
    }

    /** Returns null if the field's module keeps it private, like that of a service. */
    private static Object valueOf(Field field, Object owner) {
        try {
            return field.get(owner);
        } catch (IllegalAccessException e) {
            return null;
        }
    }

    /** Reports whether a value is immutable, and its text identifies it. */
    private static boolean isPlain(Object value) {
        if (value instanceof Comparable
                && PLAIN_PACKAGES.contains(value.getClass().getPackageName())) {
            return !(value instanceof Appendable || value instanceof Cloneable); // Builders and dates are mutable.
        }
        return value instanceof Path || value instanceof File || value instanceof URI;
    }

    /** Returns a hash of the size and the first items of each container, or 0 if there is none. */
    private static int stateOfContainers(List<Object> captured) {
        int state = 0;
        for (Object value : captured) {
            if (value instanceof StringBuilder
                    || value instanceof int[]
                    || value instanceof long[]
                    || value instanceof byte[]) {
                state = 31 * state
                        + Arrays.deepHashCode(new Object[] {value instanceof StringBuilder ? value.toString() : value});
            } else if (value instanceof Object[] || (value != null && UNSHARED.contains(value.getClass()))) {
                Collection<?> items = value instanceof Object[] array
                        ? Arrays.asList(array)
                        : value instanceof Map<?, ?> map ? map.values() : (Collection<?>) value;
                try {
                    state = items.stream()
                            .limit(ITEMS_MAX)
                            .mapToInt(System::identityHashCode)
                            .reduce(31 * state + items.size() + 1, (sum, hash) -> 31 * sum + hash);
                } catch (RuntimeException e) { // Another thread is changing it.
                    return -1;
                }
            }
        }
        return state;
    }

    /**
     * Returns a digest of the plain values that a lambda has captured, or null if there are none. It is the recorded input
     * of a step that has no other, so the host notices a replay in another order. Stored runs depend on its form.
     */
    static Json digestOf(Serializable function) {
        var parts = new ArrayList<String>();
        collect(function, parts, 0);
        if (parts.isEmpty()) {
            return null;
        }
        long digest =
                UUID.nameUUIDFromBytes(String.join("\0", parts).getBytes(UTF_8)).getMostSignificantBits();
        return new Json("{\"captured\":\"" + Long.toHexString(digest) + "\"}");
    }

    private static void collect(Object value, List<String> parts, int depth) {
        if (value == null || depth > DEPTH_MAX) {
            return;
        }
        if (value instanceof Enum<?> constant) {
            parts.add(constant.name());
        } else if (isPlain(value)) {
            parts.add(value.toString());
        } else if (value instanceof Map.Entry<?, ?> entry) {
            collect(entry.getKey(), parts, depth + 1);
        } else if (value instanceof Record) {
            for (Field field : Differences.FIELDS.get(value.getClass())) {
                collect(valueOf(field, value), parts, depth + 1);
            }
        } else if (value instanceof Serializable function && value.getClass().isSynthetic()) {
            Signature.capturedBy(function).forEach(captured -> collect(captured, parts, depth + 1));
        }
    }
}
