package fusee;

import fusee.errors.ConfigException;
import fusee.errors.EngineStoppedException;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.locks.LockSupport;
import java.util.function.Consumer;
import java.util.function.Function;

/** The life of one host: its opening, the dispatch of its messages, and its end. */
final class Session {
    static final int TICK_MILLIS = 100;

    /** How long a closing host may take beyond the drain of its steps. */
    private static final int EXIT_MILLIS = 30_000;

    /** The features that the host must offer, but that the SDK need not ask for. */
    private static final List<String> OFFERED = List.of("at_most_once", "outcomes", "own_search");

    /** The features that every opening asks for. */
    private static final List<String> REQUESTED = List.of("diagnostics", "kept_values", "serve", "input_checks");

    final Setup setup;
    final Threads threads = new Threads();
    final HostProcess host;
    final HostCalls calls = new HostCalls(this);
    final Turns turns;
    final QuickSteps quickSteps;
    final Map<Long, Attempt> attempts = new ConcurrentHashMap<>();
    final CompletableFuture<Void> ended = new CompletableFuture<>();
    final AtomicBoolean isClosing = new AtomicBoolean();

    volatile Wire.HostMessage replayed;

    /** Whether the host takes messages, which it does from the handshake to its end. */
    volatile boolean isConnected;

    /** The setting {@code diagnostics}, once the engine is open. */
    volatile Map<String, String> actions = Map.of();

    private final Wire.OpenMessage open;
    private final Consumer<String> hostLog;
    private final Function<Wire.HostMessage, Attempt.Code> stepsByName;
    private final CompletableFuture<Void> opened = new CompletableFuture<>();

    private final long began = System.nanoTime();
    private boolean hasClosed;
    private volatile RuntimeException failure;

    /** Starts a host. A function from {@code stepsByName}, unless it is null, takes the place of the run's own. */
    Session(
            HostBuilder<?> builder,
            Wire.OpenMessage open,
            List<Definition<?, ?>> workflows,
            Duration turnTimeout,
            Function<Wire.HostMessage, Attempt.Code> stepsByName) {
        this.setup = builder.setup();
        this.open = open;
        threads.avoidsVirtual = builder.avoidsVirtual;
        this.stepsByName = stepsByName;
        this.turns = new Turns(this, List.copyOf(workflows), turnTimeout);
        this.hostLog = builder.hostLog;
        this.host =
                new HostProcess(builder.command, hostLog == null ? line -> System.err.println(line) : hostLog, threads);
        setup.diagnostics().session = this;
        this.quickSteps = new QuickSteps(threads, this::replaceReader);
        threads.pool.execute(this::read);
        Thread watchdog = threads.platform("fusee-watchdog", () -> {
            while (!ended.isDone()) {
                LockSupport.parkNanos(Thread.interrupted() ? 0 : TimeUnit.MILLISECONDS.toNanos(TICK_MILLIS));
                turns.watch();
            }
        });
        watchdog.setDaemon(false); // Like a server, an open engine keeps the JVM alive.
        watchdog.start();
    }

    Session awaitOpening() {
        try {
            CompletableFuture.anyOf(opened, ended).get();
        } catch (InterruptedException e) {
            host.kill();
            ended.join();
            throw Threads.interrupted(e);
        } catch (ExecutionException e) {
            throw new IllegalStateException(e);
        }
        if (failure != null) {
            throw (RuntimeException) failure.fillInStackTrace();
        }
        return this;
    }

    private void read() {
        Runnable rest;
        try {
            rest = readUntilReplaced();
        } catch (Throwable e) {
            fail(e);
            rest = this::end;
        }
        rest.run();
    }

    private void replaceReader() {
        try {
            threads.pool.execute(this::read);
        } catch (Throwable e) { // The system has refused a thread.
            fail(e);
            end();
        }
    }

    private void fail(Throwable error) {
        failure = error instanceof ConfigException refusal
                ? refusal
                : new EngineStoppedException("the SDK cannot go on: " + error, error);
        host.kill();
    }

    /** Handles messages until the host ends or another thread reads them. Returns what this thread has left to do. */
    private Runnable readUntilReplaced() throws IOException {
        for (Wire.HostMessage message = host.read(); message != null; message = host.read()) {
            if (!message.type.equals("attempt")) {
                receive(message);
                continue;
            }
            var attempt = new Attempt(this, message, turns.executionOf(message.run), stepsByName.apply(message));
            attempts.put(message.token, attempt);
            if (quickSteps.isQuick(message.name)) {
                if (!quickSteps.run(message.name, attempt)) {
                    return () -> {};
                }
            } else if (host.hasUnread()) {
                threads.pool.execute(attempt);
            } else { // The attempt is urgent and the reading is not, so the reading waits for a thread to wake.
                threads.pool.execute(this::read);
                return attempt;
            }
        }
        return this::end;
    }

    private void receive(Wire.HostMessage message) {
        switch (message.type) {
            case "hello" -> greet(message);
            case "opened" -> {
                actions = message.actions;
                opened.complete(null);
            }
            case "closed" -> hasClosed = true;
            case "replayed" -> replayed = message;
            case "fatal" -> {
                RuntimeException error = setup.failures().restore(message.error);
                failure = error instanceof ApplicationException && !opened.isDone()
                        ? new ConfigException(error.getMessage(), null)
                        : error;
            }
            case "turn" -> turns.receive(message);
            case "evict" -> turns.evict(message.run);
            case "stop", "closing", "written" ->
                Optional.ofNullable(attempts.get(message.token)).ifPresent(attempt -> attempt.receive(message));
            case "reply", "page" -> calls.receive(message);
            case "log" -> log(message);
            case "idle" -> calls.answerIdle();
            default -> {}
        }
    }

    private void log(Wire.HostMessage message) {
        Level level = message.level.equals("error") ? Level.ERROR : Level.WARNING;
        setup.logger().log(level, message.text);
        if (hostLog != null) {
            message.text.lines().forEach(line -> HostProcess.pass(line, hostLog));
        } else if (!isLoggable(level)) { // No level of a logger may hide the host's warnings.
            System.err.println("fusee " + level + ": " + message.text);
        }
    }

    private boolean isLoggable(Level level) {
        try {
            return setup.logger().isLoggable(level);
        } catch (RuntimeException e) {
            return true; // The guarded logger has printed the line.
        }
    }

    boolean isReplayTest() {
        return open.fields.containsKey("replay");
    }

    private void greet(Wire.HostMessage hello) {
        var requested = new ArrayList<Object>((List<?>) open.fields.get("features"));
        requested.addAll(REQUESTED);
        if (hello.protocol != Wire.PROTOCOL
                || !hello.features.containsAll(requested)
                || !hello.features.containsAll(OFFERED)) {
            throw new ConfigException(
                    "this SDK cannot use the host of Fusee " + hello.version
                            + "; upgrade the host to the SDK's release",
                    null);
        }
        isConnected = true;
        host.send(open.protocol(Wire.PROTOCOL).clock(clock()).put("features", requested));
    }

    private void end() {
        isConnected = false;
        attempts.values().forEach(Attempt::abandon);
        String exit = host.awaitExit();
        if (failure == null && !hasClosed && replayed == null) {
            failure = new EngineStoppedException(exit, null);
        }
        turns.evictAll();
        calls.end();
        quickSteps.end();
        threads.pool.setKeepAliveTime(1, TimeUnit.MILLISECONDS);
        if (failure != null && opened.isDone()) {
            setup.logger().log(Level.ERROR, "the engine has stopped", failure);
        }
        ended.complete(null);
    }

    /** Returns the milliseconds on this program's monotonic clock. */
    double clock() {
        return (System.nanoTime() - began) / 1e6;
    }

    EngineStoppedException stopped() {
        return new EngineStoppedException(
                failure == null ? "the engine is closed" : "the engine has stopped: " + failure.getMessage(), failure);
    }

    CompletableFuture<Void> onExit() {
        return ended.thenRunAsync(
                () -> {
                    if (failure != null) {
                        throw stopped();
                    }
                },
                threads.pool);
    }

    /** Closes the host, and kills one that neither drains a step nor exits. */
    void close(Duration drain) {
        Execution.refuseClientCall();
        if (!isClosing.getAndSet(true)) {
            threads.pool.execute(() -> host.send(new Wire.CloseMessage().drain(drain))); // The pipe may be full.
        }
        for (int idle = 0; !Threads.endsWithin(ended, TICK_MILLIS); idle += TICK_MILLIS) {
            if (attempts.values().stream().anyMatch(Attempt::isDraining)) {
                idle = 0;
            } else if (idle == EXIT_MILLIS) {
                failure = new EngineStoppedException("the host did not close, so the SDK has killed it", null);
                host.kill();
            } else if (idle > 2 * EXIT_MILLIS) { // Even a kill waits for a stuck disk.
                throw stopped();
            }
        }
        var steps = attempts.values().stream().map(attempt -> attempt.ended).toArray(CompletableFuture<?>[]::new);
        if (!Threads.endsWithin(CompletableFuture.allOf(steps), 1000)) {
            setup.diagnostics()
                    .send("step-outlives-engine", "a step ignores its interruption, and outlives the engine");
        }
    }
}
