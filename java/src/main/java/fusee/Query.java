package fusee;

import java.lang.reflect.Type;
import tools.jackson.core.type.TypeReference;

/**
 * The name and the types of a question to a run.
 *
 * <pre>{@code
 * Query<Void, Integer> count = Query.of("count", Void.class, Integer.class);
 * // In the workflow:
 * List<String> items = new ArrayList<>();
 * ctx.onQuery(count, () -> items.size());
 * // In a client:
 * int size = client.get("cart-7").query(count);
 * }</pre>
 *
 * @param <I> the type of its input, or {@link Void} for none
 * @param <O> the type of its result, or {@link Void} for none
 */
public final class Query<I, O> {
    final Type input;
    final Type output;
    private final String name;

    private Query(String name, Type input, Type output) {
        this.name = Json.name(name);
        this.input = Signature.complete(input);
        this.output = Signature.complete(output);
    }

    /** Declares a query. */
    public static <I, O> Query<I, O> of(String name, Class<I> input, Class<O> output) {
        return new Query<>(name, input, output);
    }

    /** Declares a query with a generic type, such as {@code List<Order>}. */
    public static <I, O> Query<I, O> of(String name, TypeReference<I> input, TypeReference<O> output) {
        return new Query<>(name, input.getType(), output.getType());
    }

    /** Returns the name. */
    public String name() {
        return name;
    }
}
