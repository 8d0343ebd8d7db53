package fusee;

import java.lang.reflect.Type;
import tools.jackson.core.type.TypeReference;

/**
 * The name and the types of a request that changes a run.
 *
 * <pre>{@code
 * Update<String, Boolean> add = Update.of("add", String.class, Boolean.class);
 * // In the workflow, with a handler and a validator:
 * Set<String> items = new TreeSet<>();
 * ctx.onUpdate(add, items::add, item -> !item.isEmpty());
 * // In a client:
 * boolean isNew = client.get("cart-7").update(add, "tea");
 * }</pre>
 *
 * @param <I> the type of its input, or {@link Void} for none
 * @param <O> the type of its result, or {@link Void} for none
 */
public final class Update<I, O> {
    final Type input;
    final Type output;
    private final String name;

    private Update(String name, Type input, Type output) {
        this.name = Json.name(name);
        this.input = Signature.complete(input);
        this.output = Signature.complete(output);
    }

    /** Declares an update. */
    public static <I, O> Update<I, O> of(String name, Class<I> input, Class<O> output) {
        return new Update<>(name, input, output);
    }

    /** Declares an update with a generic type, such as {@code List<Order>}. */
    public static <I, O> Update<I, O> of(String name, TypeReference<I> input, TypeReference<O> output) {
        return new Update<>(name, input.getType(), output.getType());
    }

    /** Returns the name. */
    public String name() {
        return name;
    }
}
