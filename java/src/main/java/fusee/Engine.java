package fusee;

import fusee.errors.ConfigException;
import fusee.errors.EngineStoppedException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Function;
import tools.jackson.databind.node.ObjectNode;

/**
 * This program's workflows, together with the host process that makes them durable.
 *
 * <pre>{@code
 * try (Engine engine = Engine.builder().directory(Path.of("data")).workflow(CHECKOUT, shop::checkout).open()) {
 *     String receipt = engine.start(CHECKOUT, "order-7", order).result();
 * }
 * }</pre>
 *
 * <p>An open engine keeps the JVM alive. It installs no shutdown hook, so an exit without {@link #close} acts like a crash.
 */
public final class Engine extends Client implements AutoCloseable {
    private final Builder builder;
    private final Opening opening;
    private final ServedSteps served = new ServedSteps();

    /** The way from a built engine to its host. A recovered step may call the engine before its opening has returned. */
    private static final class Opening {
        final AtomicBoolean hasBegun = new AtomicBoolean();
        final CompletableFuture<Session> done = new CompletableFuture<>();

        Session session(Deadline deadline) {
            if (!hasBegun.get()) {
                throw new IllegalStateException("the engine is not open yet; call its open()");
            }
            if (!done.isDone() && !Threads.endsWithin(done, TimeUnit.NANOSECONDS.toMillis(deadline.nanosLeft()))) {
                throw Deadline.timedOut();
            }
            try {
                return done.join();
            } catch (CompletionException e) {
                throw new EngineStoppedException(
                        "the engine has not opened: " + e.getCause().getMessage(), e.getCause());
            }
        }
    }

    private Engine(Builder builder, Opening opening) {
        super(deadline -> opening.session(deadline).calls, builder.setup());
        this.builder = builder;
        this.opening = opening;
    }

    /** Returns a builder. Without a directory or a server, the engine reads {@code fusee.toml} and the {@code FUSEE_*} variables. */
    public static Builder builder() {
        return new Builder();
    }

    /** Opens an engine from {@link Builder#build}, as {@link Builder#open} does. An engine opens only once. */
    public Engine open() {
        if (opening.hasBegun.getAndSet(true)) {
            throw new IllegalStateException("this engine has already been opened or closed; build another");
        }
        try {
            Session session = builder.start(served);
            setup.diagnostics().session = session;
            opening.done.complete(session);
            return this;
        } catch (RuntimeException | Error e) {
            opening.done.completeExceptionally(new CompletionException(e));
            throw e;
        }
    }

    /**
     * Runs remote steps for pools until the engine closes, and returns at once. Any open engine can serve: a standalone one,
     * each replica of a group, a worker or a client.
     *
     * @throws ConfigException if a pool already has another function for one of the steps, or if the host refuses
     */
    public void serve(Serving serving) {
        served.serve(opening.session(Deadline.NONE), serving);
    }

    /**
     * Waits for running steps until the end of the drain, and ends the host. Open runs go on at the next opening, or on
     * another replica or worker. It kills a host that takes 30 seconds longer than the steps.
     */
    @Override
    public void close() {
        if (!opening.hasBegun.getAndSet(true)) {
            opening.done.completeExceptionally(new EngineStoppedException("it was closed first", null));
        }
        Optional.ofNullable(opening.done.exceptionally(error -> null).join())
                .ifPresent(session -> session.close(builder.drain));
    }

    /**
     * Returns a future of the host's end. It fails with an {@link EngineStoppedException} if the host has died. The SDK
     * does not restart it: exit the program, or open another engine.
     */
    public CompletableFuture<Void> onExit() {
        return opening.done.thenCompose(Session::onExit);
    }

    /**
     * Returns whether {@code fusee node drain} has prepared this replica to be stopped, so that it should get no more
     * traffic. It is false while the replica is still the primary.
     */
    public boolean isDrained() {
        record Answer(boolean drained) {}
        return call(new Request("GET", "drained"), Answer.class).drained;
    }

    /** Returns the ID of the host's process. */
    public long hostPid() {
        return opening.session(Deadline.NONE).host.process.pid();
    }

    /** The options of an engine. */
    @SuppressWarnings("SameNameButDifferent")
    public static final class Builder extends HostBuilder<Builder> {
        private final List<Definition<?, ?>> workflows = new ArrayList<>();
        private final List<Object> queues = new ArrayList<>();
        private final List<Object> limits = new ArrayList<>();
        private final Map<String, Json> settings = new LinkedHashMap<>();
        private String dir;
        private String configFile;
        private Duration turnTimeout = Duration.ofSeconds(2);
        private int loadedMax = 1000;

        private Builder() {}

        /**
         * Has workflow code get a step's checked exception as its own class, and not as the cause of an
         * {@link ApplicationException}. Kotlin's catch blocks expect that. The option also applies to the replay of open runs.
         */
        public Builder throwCheckedExceptions() {
            throwsChecked = true;
            return this;
        }

        /** Keeps the data in a directory. Without a {@link #configFile}, the engine then reads no {@code FUSEE_*} settings. */
        public Builder directory(Path directory) {
            if (directory.toString().matches("|:memory:|[a-z+]{2,}:/.*")) {
                throw new IllegalArgumentException(
                        "\"" + directory + "\" is no directory; for a URL use server(), and for no storage inMemory()");
            }
            dir = directory.toString();
            return this;
        }

        /** Keeps the data only in memory, so that it ends with the engine. */
        public Builder inMemory() {
            dir = ":memory:";
            return this;
        }

        /** Makes the engine a worker of a server, or without workflows its client. */
        public Builder server(String url) {
            if (!url.contains("://")) {
                throw new IllegalArgumentException("the URL of a server needs a scheme, as in fusee://127.0.0.1:7002");
            }
            dir = url;
            return this;
        }

        /** Reads the settings from a file. */
        public Builder configFile(Path file) {
            configFile = file.toString();
            return this;
        }

        /**
         * Overrides a setting of the configuration file, such as {@code api}, {@code cluster} or {@code encryption_key_file}.
         * The value is a string, a number, a boolean, a path, a duration, or a list or a map of those.
         */
        public Builder setting(String name, Object value) {
            settings.put(name, Json.of(Options.checked(name, value)));
            return this;
        }

        /**
         * Makes an error of each diagnostic that can mean a wrong result. The engine then holds the run, or refuses the
         * call or the opening. It is on by default. {@link TestEngine} uses it too.
         */
        public Builder strict(boolean isStrict) {
            return setting("strict", isStrict);
        }

        /** Gives this build no work until it has replayed a sample of the open runs. Replicas and workers do by default. */
        public Builder deployCheck(boolean isChecked) {
            return setting("deploy_check", isChecked);
        }

        /** Sets the action for one code, such as {@code forgotten-wait}. It outranks {@link #strict}. */
        public Builder diagnostic(String code, DiagnosticAction action) {
            var actions = settings.getOrDefault("diagnostics", new Json("{}")).as(ObjectNode.class);
            settings.put("diagnostics", Json.of(actions.putPOJO(Json.name(code), Objects.requireNonNull(action))));
            return this;
        }

        /** Gives a workflow its code. Register every version that an open run needs. */
        public <I, O> Builder workflow(Workflow<I, O> workflow, Workflow.Code<I, O> code, WorkflowOptions... options) {
            loaders.add(code.getClass().getClassLoader());
            workflows.add(new Definition<>(
                    workflow,
                    code,
                    new Wire.WorkflowFields().name(workflow.name()).version("1").putAll(options)));
            return this;
        }

        /** Registers a queue. */
        public Builder queue(RunQueue queue) {
            queues.add(queue);
            return this;
        }

        /** Registers a limit before a step names it. */
        public Builder limit(Limit limit) {
            limits.add(limit);
            return this;
        }

        /**
         * Sets how long workflow code may block, while all other runs stand still. The engine then tries the turn again
         * later, and holds the run at the third slow turn in a row. Code that computes or reads a socket gets five times as
         * long. The default is two seconds; give a debugger a day.
         */
        public Builder turnTimeout(Duration timeout) {
            if (timeout.compareTo(Duration.ofMillis(Session.TICK_MILLIS)) < 0) {
                throw new IllegalArgumentException("the timeout of a turn must be at least 100 ms, not " + timeout);
            }
            turnTimeout = timeout;
            return this;
        }

        /**
         * Sets how many runs may have threads before the engine evicts those that only wait. The default is 1,000. Raise it
         * if more runs are active at a time, because each eviction costs a replay.
         */
        public Builder loadedMax(int runs) {
            loadedMax = runs;
            return this;
        }

        /**
         * Runs workflow code on platform threads. Use it if the application computes on virtual threads,
         * because all runs stand still while one waits for a carrier.
         */
        public Builder platformThreads() {
            avoidsVirtual = true;
            return this;
        }

        /** Starts a host, and returns once its engine is open and continues its runs. */
        public Engine open() {
            return build().open();
        }

        /**
         * Returns an engine that does nothing until its {@link Engine#open}. A framework can inject it first, and open it once
         * everything that the steps use is ready. Until then, you may add workflows to the builder, but change nothing else.
         */
        public Engine build() {
            return new Engine(this, new Opening());
        }

        private Session start(ServedSteps served) {
            return start(new Wire.OpenMessage().dir(dir), served::codeOf);
        }

        Session start(Wire.OpenMessage open, Function<Wire.HostMessage, Attempt.Code> stubs) {
            var features =
                    new ArrayList<>(List.of("batches", "busy_poll", "loaded_max", "plain_values", "read", "run_calls"));
            if (open.fields.containsKey("simulation")) {
                features.add("simulation");
            }
            ((List<?>) open.fields.getOrDefault("features", List.of())).forEach(one -> features.add((String) one));
            var fields = new ArrayList<Object>();
            var checked = new ArrayList<Long>();
            for (Definition<?, ?> definition : workflows) {
                Workflow<?, ?> workflow = definition.workflow();
                check(workflow.name(), workflow.input, workflow.output);
                if (!Codec.takesAnything(workflow.input)) {
                    checked.add((long) fields.size());
                }
                fields.add(definition.fields());
            }
            open.features(features).config(configFile).settings(settings).loadedMax(loadedMax);
            open.workflows(fields.isEmpty() ? null : fields)
                    .program(ProgramFiles.of(workflows))
                    .stepThreads(true)
                    .checked(checked)
                    .queues(queues)
                    .limits(limits);
            return new Session(this, open, workflows, turnTimeout, stubs).awaitOpening();
        }
    }
}
