package fusee;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.Serializable;
import java.lang.invoke.SerializedLambda;
import java.lang.reflect.Field;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.UUID;

/**
 * Gives a step without an input a digest of the plain values that its lambda has captured. The journal records that as
 * the input, so the host notices a loop that replays in another order. Stored runs depend on the digest's form.
 */
final class Captures {
    private static final int DEPTH_MAX = 4;

    private Captures() {}

    /** Returns the digest, or null if the lambda has captured only services and other objects that may change. */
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
