package fusee;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.File;
import java.io.Serializable;
import java.lang.System.Logger.Level;
import java.lang.invoke.SerializedLambda;
import java.lang.reflect.Field;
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
import java.util.Objects;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.UUID;
import java.util.concurrent.ConcurrentHashMap;
import java.util.stream.IntStream;

/** Watches what the lambdas of one run's steps have captured, because the journal cannot record that. */
final class Captures {
    private static final int DEPTH_MAX = 4;

    private static final int ITEMS_MAX = 100;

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

    private record Call(String name, int inputHash, List<Object> captured, int state, String site) {
        boolean hasChanged() {
            return state != stateOf(captured);
        }
    }

    private final Execution execution;
    private final Map<Class<?>, Call> newest = new HashMap<>(); // By the lambda.
    private final List<Call> ofTurn = new ArrayList<>();
    private final Set<String> warned = ConcurrentHashMap.newKeySet();

    Captures(Execution execution) {
        this.execution = execution;
    }

    /** Notes a call of a step, and returns its code with a check after it. */
    Attempt.Code watch(String name, Serializable function, Json input, Attempt.Code code) {
        SerializedLambda lambda = Signature.describe(function);
        if (lambda == null || lambda.getCapturedArgCount() == 0 || execution.turn.message.replaying) {
            return code;
        }
        List<Object> captured = IntStream.range(0, lambda.getCapturedArgCount())
                .mapToObj(lambda::getCapturedArg)
                .toList();
        int state = stateOf(captured);
        var call = new Call(name, Objects.hashCode(input), captured, state, state == 0 ? "" : Sites.here());
        Call earlier = newest.put(function.getClass(), call);
        if (earlier != null
                && earlier.name.equals(name)
                && earlier.inputHash == call.inputHash
                && !earlier.captured.equals(captured)) {
            warnOnce("two calls of a step at " + Sites.here()
                    + " differ only in what their lambda has captured, so a replay"
                    + " in another order would swap them unnoticed; pass that as the input");
        }
        if (state == 0) {
            return code;
        }
        ofTurn.add(call);
        return (codec, recorded) -> {
            Json result = code.call(codec, recorded);
            if (call.hasChanged()) {
                warnOnce("a container that the step at " + call.site
                        + " has captured has changed during the step, which no replay"
                        + " repeats; pass data as the input, and return it as the result");
            }
            return result;
        };
    }

    /** Holds the run if its code has changed what a step is about to read on another thread. */
    void checkTurn() {
        for (Call call : ofTurn) {
            if (call.hasChanged()) {
                execution.hold("a change of a container that the step \"" + call.name + "\" at " + call.site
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

    /** Returns a hash of the size and the first items of each container, or 0 if there is none. */
    private static int stateOf(List<Object> captured) {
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
        } else if (value instanceof Comparable
                && value.getClass().getPackageName().matches("java\\.(lang|math|time|util)")) {
            if (!(value instanceof Appendable || value instanceof Cloneable)) { // Builders and dates are mutable.
                parts.add(value.toString());
            }
        } else if (value instanceof Path || value instanceof File || value instanceof URI) {
            parts.add(value.toString());
        } else if (value instanceof Map.Entry<?, ?> entry) {
            collect(entry.getKey(), parts, depth + 1);
        } else if (value instanceof Record) {
            for (Field field : Differences.FIELDS.get(value.getClass())) {
                try {
                    collect(field.get(value), parts, depth + 1);
                } catch (IllegalAccessException e) {
                    return; // Its module keeps it private, like a service.
                }
            }
        } else if (value instanceof Serializable function && value.getClass().isSynthetic()) {
            SerializedLambda lambda = Signature.describe(function);
            for (int i = 0; lambda != null && i < lambda.getCapturedArgCount(); i++) {
                collect(lambda.getCapturedArg(i), parts, depth + 1);
            }
        }
    }
}
