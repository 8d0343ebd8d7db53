package fusee;

import java.lang.reflect.Type;
import java.util.Objects;
import tools.jackson.core.type.TypeReference;

/**
 * The name and the type of a message to a run. The run buffers a signal until its code reads it. One whose value is
 * null or has another type stays unread.
 *
 * <pre>{@code
 * Signal<Boolean> approved = Signal.of("approved", Boolean.class);
 * // In the workflow:
 * boolean isApproved = ctx.waitFor(approved, Duration.ofDays(3)).orElse(false);
 * // In a client:
 * client.get("order-7").signal(approved, true, new SignalOptions().withId("click-1"));
 * }</pre>
 *
 * @param <T> the type of its values
 */
public final class Signal<T> {
    final Type type;
    private final String name;

    private Signal(String name, Type type) {
        if (type.equals(Void.class) || type.equals(void.class)) {
            throw new IllegalArgumentException("declare a signal without a value with Signal.of(name)");
        }
        this.name = Json.name(name);
        this.type = Signature.complete(type);
    }

    /** Declares a signal. */
    public static <T> Signal<T> of(String name, Class<T> type) {
        return new Signal<>(name, type);
    }

    /** Declares a signal with a generic type, such as {@code List<Order>}. */
    public static <T> Signal<T> of(String name, TypeReference<T> type) {
        return new Signal<>(name, type.getType());
    }

    /** Declares a signal without a value. */
    public static Signal<Empty> of(String name) {
        return of(name, Empty.class);
    }

    /** Returns the name. */
    public String name() {
        return name;
    }

    Json encode(Codec codec, T value) {
        return codec.encode(required(value), type);
    }

    Json encode(Execution execution, T value) {
        return execution.encodeCall(required(value), type);
    }

    private T required(T value) {
        return type == Empty.class ? value : Objects.requireNonNull(value, "the value of a signal must not be null");
    }

    /** What code gets for a signal without a value. Unlike null, it cannot be mistaken for a timeout. */
    public enum Empty {
        /** The only value. */
        VALUE
    }
}
