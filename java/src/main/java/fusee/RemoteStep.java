package fusee;

import java.lang.reflect.Type;
import tools.jackson.core.type.TypeReference;

/**
 * A step that the {@linkplain StepWorker step workers} of a pool run, in any language, or the engines that
 * {@linkplain Engine#serve serve} it.
 *
 * @param <I> the type of its input, or {@link Void} for none
 * @param <O> the type of its result, or {@link Void} for none
 */
public final class RemoteStep<I, O> {
    final Type input;
    final Type output;
    private final String pool;
    private final String name;

    private RemoteStep(String pool, String name, Type input, Type output) {
        this.pool = Json.name(pool);
        this.name = Json.name(name);
        this.input = Signature.complete(input);
        this.output = Signature.complete(output);
    }

    /** Declares a remote step. */
    public static <I, O> RemoteStep<I, O> of(String pool, String name, Class<I> input, Class<O> output) {
        return new RemoteStep<>(pool, name, input, output);
    }

    /** Declares a remote step with a generic type, such as {@code List<Order>}. */
    public static <I, O> RemoteStep<I, O> of(
            String pool, String name, TypeReference<I> input, TypeReference<O> output) {
        return new RemoteStep<>(pool, name, input.getType(), output.getType());
    }

    /** Returns the name of the pool. */
    public String pool() {
        return pool;
    }

    /** Returns the name. */
    public String name() {
        return name;
    }
}
