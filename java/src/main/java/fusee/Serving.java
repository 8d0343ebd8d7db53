package fusee;

import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;

/**
 * The steps that {@link Engine#serve} runs for some pools. An instance is immutable: each method returns a changed copy.
 *
 * <pre>{@code
 * RemoteStep<Long, String> charge = RemoteStep.of("payments", "charge", Long.class, String.class);
 * Engine engine = builder.open();
 * engine.serve(Serving.pools("payments").step(charge, shop::charge).slots(4));
 * }</pre>
 */
public final class Serving {
    /** A step with its function, which tells it from another step of that name. */
    record Handler(Signature types, Step.Function<?, ?> function, Attempt.Code code) {}

    final List<String> pools;
    final Map<String, Handler> steps;
    final int slots;

    private Serving(List<String> pools, Map<String, Handler> steps, int slots) {
        this.pools = pools;
        this.steps = steps;
        this.slots = slots;
    }

    /** Names the pools. Each step is served in each of them, whatever pool its {@link RemoteStep} names. */
    public static Serving pools(String... names) {
        return new Serving(List.of(names).stream().map(Json::name).toList(), Map.of(), 1);
    }

    /** Gives a step its function, as {@link StepWorker.Builder#step} does. */
    public <I, O> Serving step(RemoteStep<I, O> step, Step.Function<I, O> function) {
        var types = new Signature(step.input, step.output);
        var handler = new Handler(types, function, Attempt.codeOf(types, Objects.requireNonNull(function)));
        var more = new LinkedHashMap<>(steps);
        if (more.putIfAbsent(step.name(), handler) != null) {
            throw new IllegalArgumentException("the step \"" + step.name() + "\" already has a function");
        }
        return new Serving(pools, more, slots);
    }

    /** Sets how many of the functions run at a time. The default is 1. */
    public Serving slots(int count) {
        if (count < 1) {
            throw new IllegalArgumentException("the number of slots must be at least 1, not " + count);
        }
        return new Serving(pools, steps, count);
    }
}
