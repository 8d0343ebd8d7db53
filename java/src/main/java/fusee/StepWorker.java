package fusee;

import fusee.errors.ConfigException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.CompletableFuture;

/**
 * Runs {@linkplain RemoteStep remote steps} for workflows in any language. Its host polls the engine, and waits through outages.
 *
 * <pre>{@code
 * RemoteStep<Long, String> charge = RemoteStep.of("payments", "charge", Long.class, String.class);
 * try (StepWorker worker = StepWorker.builder("http://127.0.0.1:7118").step(charge, shop::charge).open()) {
 *     worker.onExit().join();
 * }
 * }</pre>
 */
public final class StepWorker implements AutoCloseable {
    private final Session session;
    private final Duration drain;

    private StepWorker(Session session, Duration drain) {
        this.session = session;
        this.drain = drain;
    }

    /** Returns a builder for the addresses of the HTTP API, one for each replica. */
    public static Builder builder(String... urls) {
        return new Builder(List.of(urls));
    }

    /** Waits for running functions until the end of the drain, gives the others back, and ends the host. */
    @Override
    public void close() {
        session.close(drain);
    }

    /** Returns a future of the host's end, as {@link Engine#onExit} does. */
    public CompletableFuture<Void> onExit() {
        return session.onExit();
    }

    /** The options of a step worker. */
    public static final class Builder extends HostBuilder<Builder> {
        private final Wire.WorkFields fields = new Wire.WorkFields();
        private final List<RemoteStep<?, ?>> steps = new ArrayList<>();
        private final Map<List<String>, Attempt.Code> functions = new HashMap<>();

        private Builder(List<String> urls) {
            fields.urls(urls);
        }

        /** Gives a step its function. */
        public <I, O> Builder step(RemoteStep<I, O> step, Step.Function<I, O> function) {
            Attempt.Code code =
                    Attempt.codeOf(new Signature(step.input, step.output), Objects.requireNonNull(function));
            if (functions.putIfAbsent(List.of(step.pool(), step.name()), code) != null) {
                throw new IllegalArgumentException("the step \"" + step.name() + "\" already has a function");
            }
            steps.add(step);
            return this;
        }

        /** Sets how many functions run at a time. The default is 1. */
        public Builder slots(int count) {
            fields.slots(count);
            return this;
        }

        /** Sets a token that has the role {@code work}. */
        public Builder token(String token) {
            fields.token(token);
            return this;
        }

        /** Sets the authority of the API's certificate, as PEM. */
        public Builder caFile(Path file) {
            fields.caFile(file.toString());
            return this;
        }

        /** Sets a client certificate with its private key, as PEM. */
        public Builder certFile(Path file) {
            fields.certFile(file.toString());
            return this;
        }

        /** Sets the file of the engine's encryption keys. */
        public Builder keyFile(Path file) {
            fields.keyFile(file.toString());
            return this;
        }

        /**
         * Sets how long a function may ignore its interruption. The worker then stops, because only a restart of the program
         * frees that slot. The default is a minute.
         */
        public Builder killAfter(Duration time) {
            fields.killAfter((Duration) Options.checked("killAfter", time));
            return this;
        }

        /** Starts a host, and returns once the engine has accepted it. Only an interruption limits that wait. */
        public StepWorker open() {
            if (steps.isEmpty()) {
                throw new ConfigException("a step worker needs at least one step", null);
            }
            steps.forEach(step -> check(step.name(), () -> codec.checkStep(new Signature(step.input, step.output))));
            fields.steps(steps.stream()
                    .<Object>map(
                            step -> new Wire.PoolStepFields().pool(step.pool()).name(step.name()))
                    .toList());
            var open = new Wire.OpenMessage().work(fields).features(List.of("plain_values", "work"));
            var known = Map.copyOf(functions);
            var session = new Session(
                    this, open, List.of(), Duration.ZERO, attempt -> known.get(List.of(attempt.pool, attempt.name)));
            return new StepWorker(session.awaitOpening(), drain);
        }
    }
}
