package fusee;

import java.lang.reflect.Type;
import tools.jackson.core.type.TypeReference;

/**
 * The name and the types of a workflow, which its code and its callers share.
 *
 * <pre>{@code
 * Workflow<Order, String> checkout = Workflow.of("checkout", Order.class, String.class);
 * builder.workflow(checkout, (ctx, order) -> ctx.step("charge", shop::charge, order.cents()));
 * }</pre>
 *
 * @param <I> the type of its input, or {@link Void} for none
 * @param <O> the type of its result, or {@link Void} for none
 */
public final class Workflow<I, O> {
    final Type input;
    final Type output;
    private final String name;

    private Workflow(String name, Type input, Type output) {
        this.name = Json.name(name);
        this.input = Signature.complete(input);
        this.output = Signature.complete(output);
    }

    /** Declares a workflow. */
    public static <I, O> Workflow<I, O> of(String name, Class<I> input, Class<O> output) {
        return new Workflow<>(name, input, output);
    }

    /** Declares a workflow with a generic type, such as {@code List<Order>}. */
    public static <I, O> Workflow<I, O> of(String name, TypeReference<I> input, TypeReference<O> output) {
        return new Workflow<>(name, input.getType(), output.getType());
    }

    /** Returns the name. */
    public String name() {
        return name;
    }

    /** The code of a workflow. */
    @FunctionalInterface
    public interface Code<I, O> {
        /** Runs the workflow. An exception fails the run. An {@link Error} holds it, so that it can go on after a fix. */
        O run(Context ctx, I input) throws Exception;
    }
}
