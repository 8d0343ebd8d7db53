package fusee;

import fusee.errors.PayloadException;
import fusee.errors.StepCancelledException;
import fusee.errors.StreamLimitExceededException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.List;
import java.util.Objects;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Semaphore;
import java.util.function.Supplier;
import java.util.regex.Pattern;

/** Runs one call of a step's function, and tells the host how it has ended. */
final class Attempt implements Runnable {
    private static final int HEARTBEAT_GAP_MILLIS = 20;

    /** How long a shutdown may take to reach the engine. A web server alone may drain for 30 seconds. */
    private static final int SHUTDOWN_GRACE_MILLIS = 60_000;

    private static final Pattern SHUT_DOWN = Pattern.compile("Shutting down|Terminated|shutdown");

    /** A longer step gains nothing from an early turn, and this clock may have left the engine's. */
    private static final int EARLY_MILLIS_MAX = 100;

    private static final int EARLY_LENGTH_MAX = 1 << 20;

    /** The untyped form of a step's function. */
    interface Code {
        Json call(Codec codec, Json input) throws Exception;

        /** Throws if the function could not take an input. */
        default void check(Codec codec, Json input) {}
    }

    /** What the attempts of an operation need. The host need not send the input back. */
    record Call(Code code, Json input) {}

    /** The function has returned, and the cause says why its result cannot be stored. */
    private static final class Unstorable extends Exception {
        Unstorable(PayloadException cause) {
            super(cause);
        }
    }

    /** The function was not called, and the cause says why its input does not fit. */
    private static final class Undecodable extends Exception {
        Undecodable(PayloadException cause) {
            super(cause);
        }
    }

    final Session session;
    final CompletableFuture<Void> ended = new CompletableFuture<>();

    /** The function has learnt of the close, so its outcome may be partial. */
    volatile boolean hasSeenClosing;

    /** The reason of the first request to stop, or null. */
    volatile Step.CancelReason cancelReason;

    private final Wire.HostMessage message;
    private final Execution execution; // It is null on a step worker, and for a served step.
    private final Wire.HostMessage offeredAfter;
    private final Code code;
    private final CompletableFuture<Void> disturbed = new CompletableFuture<>(); // By a stop or a close.
    volatile boolean isClosing;
    private volatile boolean isStopped;

    private final Object writeLock = new Object(); // One write at a time waits for its answer.
    private final Semaphore written = new Semaphore(0);
    private volatile RuntimeException writeError;
    private RuntimeException lostWrite;

    private Thread thread;
    private boolean hasEnded;
    private Json details;
    private boolean isHeartbeatDue;
    private boolean isInGap; // A gap follows each heartbeat, so that a tight loop floods nothing.

    Attempt(Session session, Wire.HostMessage message, Execution execution, Code named) {
        this.session = session;
        this.message = message;
        this.execution = execution;
        this.offeredAfter = execution == null ? null : execution.newestTurn;
        Call call = execution == null ? null : execution.steps.get(message.id);
        this.code = named != null || call == null ? named : call.code();
        if (execution != null) {
            message.workflow = execution.info.workflow();
        }
        if (message.kept && call != null) {
            message.input = call.input();
        }
    }

    /** A local step stores its values as its run does. */
    Codec codec() {
        return execution == null ? session.setup.codec() : execution.codec;
    }

    static <I, O> Code codeOf(Signature types, Step.Function<I, O> function) {
        return new Code() {
            @Override
            public Json call(Codec codec, Json input) throws Exception {
                I value;
                try {
                    value = codec.decodeWithExceptions(input, types.input());
                } catch (PayloadException e) {
                    throw new Undecodable(e);
                }
                O result = function.apply(value);
                try {
                    return codec.encode(result, types.output());
                } catch (PayloadException e) {
                    throw new Unstorable(e);
                }
            }

            @Override
            public void check(Codec codec, Json input) {
                codec.decodeWithExceptions(input, types.input());
            }
        };
    }

    static <T> T withoutRetry(Supplier<T> conversion) {
        try {
            return conversion.get();
        } catch (PayloadException e) {
            throw Step.nonRetryable(e);
        }
    }

    void receive(Wire.HostMessage notice) {
        switch (notice.type) {
            case "stop" -> stop(reasonOf(notice));
            case "closing" -> {
                isClosing = true;
                disturbed.complete(null);
            }
            default -> {
                writeError =
                        notice.error == null ? null : session.setup.failures().restore(notice.error);
                written.release();
            }
        }
    }

    private static Step.CancelReason reasonOf(Wire.HostMessage stop) {
        return switch (Objects.toString(stop.reason, "")) {
            case "timeout" -> Step.CancelReason.TIMEOUT;
            case "shutdown" -> Step.CancelReason.SHUTDOWN;
            default -> Step.CancelReason.CANCELLED;
        };
    }

    private synchronized void stop(Step.CancelReason reason) {
        if (!isStopped) {
            cancelReason = reason;
            isStopped = true;
            disturbed.complete(null);
            if (thread != null) {
                thread.interrupt();
            }
        }
    }

    /** Stops the function because the host has ended. */
    void abandon() {
        writeError = session.stopped();
        written.release();
        stop(Step.CancelReason.SHUTDOWN);
    }

    long token() {
        return message.token;
    }

    boolean isDraining() {
        return isClosing && !isStopped;
    }

    @Override
    public void run() {
        double began = session.clock();
        var finish = new Wire.FinishMessage().token(message.token);
        Json value = null;
        try {
            value = call(finish);
        } catch (Unstorable e) {
            finish.error(session.setup.failures().record(e.getCause()))
                    .nonRetryable(true)
                    .unstorable(true);
        } catch (Undecodable e) {
            describe(Step.nonRetryable(e.getCause()), finish.undecodable(true));
        } catch (Throwable e) {
            describe(e, finish);
        } finally {
            Step.CURRENT.remove(); // A diagnostic about the function's exception needs the attempt too.
        }
        double took = session.clock() - began;
        session.quickSteps.note(message.name, (long) (took * 1e6));
        finish.value(value)
                .readable(Json.hasOrdinaryNumbers(value))
                .partial(hasSeenClosing && !finish.fields.containsKey("stopped"));
        if (message.early != 0
                && value != null
                && value.text().length() < EARLY_LENGTH_MAX
                && took < EARLY_MILLIS_MAX
                && !disturbed.isDone()
                && !hasSeenClosing) {
            var turn = new Wire.HostMessage();
            turn.now = message.early + (long) (took * 1000);
            turn.event = new Wire.Event();
            turn.event.type = "result";
            turn.event.id = Long.toString(message.id);
            turn.event.value = value;
            session.turns.takeEarly(execution, offeredAfter, turn, finish);
        } else {
            try {
                session.host.send(finish);
            } catch (PayloadException e) {
                finish.fields.remove("value");
                session.host.send(finish.error(session.setup.failures().record(e))
                        .nonRetryable(true)
                        .unstorable(value != null));
            }
        }
        session.attempts.remove(message.token);
        ended.complete(null);
    }

    /** Returns the function's value. If it must not be called, this says why in the message and returns null. */
    private Json call(Wire.FinishMessage finish) throws Exception {
        synchronized (this) {
            if (code == null || isStopped) {
                finish.stopped(true);
                return null;
            }
            Thread.interrupted();
            thread = Thread.currentThread();
        }
        Json value;
        Propagator propagator = session.setup.propagator();
        Propagator contextPropagator = session.setup.contextPropagator();
        var step = new Step(this, message, codec());
        Step.CURRENT.set(step);
        try (AutoCloseable trace = propagator == null ? null : propagator.extract(message.trace);
                AutoCloseable context = contextPropagator == null ? null : contextPropagator.extract(step.headers())) {
            if (message.until != null && session.clock() >= message.until) { // Another engine may own the run by now.
                finish.expired(true).clock(session.clock());
                return null;
            }
            value = code.call(codec(), message.input);
        } finally {
            synchronized (writeLock) {
                synchronized (this) {
                    queueHeartbeat();
                    hasEnded = true;
                    thread = null;
                    Thread.interrupted();
                }
            }
        }
        if (lostWrite != null) { // A step whose items are lost must not count as a success.
            throw lostWrite;
        }
        return value == null ? Json.NULL : value;
    }

    private void describe(Throwable error, Wire.FinishMessage finish) {
        List<Throwable> chain = Failures.chainOf(error);
        if (hasGivenUp(chain)) {
            finish.stopped(true);
            return;
        }
        if (error instanceof Error) {
            session.setup
                    .logger()
                    .log(
                            Level.ERROR,
                            "the step " + message.name + " with the key " + message.key + " has thrown an Error",
                            error);
        }
        finish.error(session.setup.failures().record(error));
        if (chain.stream()
                .anyMatch(link -> link instanceof NonRetryable
                        || (link instanceof Failures.Verdict verdict && verdict.delay == null))) {
            finish.nonRetryable(true);
        } else {
            FuseeException.find(error, Failures.Verdict.class).ifPresent(verdict -> finish.retryAfter(verdict.delay));
            if (session.isClosing.get()) { // The engine discards such an error only once its own close has begun.
                Threads.endsWithin(disturbed, SHUTDOWN_GRACE_MILLIS);
            }
        }
    }

    /** Reports whether an exception is only the result of a request to stop, or of a shutdown. */
    private boolean hasGivenUp(List<Throwable> chain) {
        if (execution != null && execution.isDead && chain.stream().anyMatch(Execution.Unwind.class::isInstance)) {
            disturbed
                    .join(); // The function has used the workflow's context. Without an outcome, the fixed one can run.
            return true;
        }
        if ((isClosing && (isStopped || hasSeenClosing))
                || (isStopped && chain.stream().anyMatch(InterruptedException.class::isInstance))) {
            return true;
        }
        if (chain.stream()
                .anyMatch(link -> link instanceof java.util.concurrent.RejectedExecutionException
                        && SHUT_DOWN.matcher(link.toString()).find())) {
            return Threads.endsWithin(disturbed, SHUTDOWN_GRACE_MILLIS); // A framework stops its executors first.
        }
        // Libraries report an interruption with errors of their own, and other shutdown hooks close their pools.
        return chain.stream().noneMatch(session.setup.failures()::isDeliberate)
                && (isStopped
                        || ((session.isClosing.get() || isJvmExiting())
                                && Threads.endsWithin(disturbed, SHUTDOWN_GRACE_MILLIS)));
    }

    private static boolean isJvmExiting() {
        try {
            return Runtime.getRuntime().removeShutdownHook(Thread.currentThread());
        } catch (IllegalStateException e) {
            return true;
        }
    }

    void stopIfClosing() {
        if (isClosing) {
            hasSeenClosing = true;
        }
        if (hasSeenClosing || isStopped) {
            throw stopped();
        }
    }

    private StepCancelledException stopped() {
        return new StepCancelledException("the engine has asked the step " + message.key + " to stop", null);
    }

    void heartbeat(Json newDetails) {
        synchronized (this) {
            isHeartbeatDue = true;
            details = newDetails == null ? details : newDetails;
            if (!isInGap) {
                beat();
            }
        }
        session.host.flush();
        if (isStopped) {
            throw stopped();
        }
    }

    private synchronized void beat() {
        isInGap = queueHeartbeat();
        if (isInGap) {
            session.threads.later(HEARTBEAT_GAP_MILLIS, () -> {
                beat();
                session.host.flush();
            });
        }
    }

    /** Queues a heartbeat if one is due, and reports that. */
    private synchronized boolean queueHeartbeat() {
        if (!isHeartbeatDue || hasEnded) {
            return false;
        }
        isHeartbeatDue = false;
        session.host.queue(new Wire.HeartbeatMessage().token(message.token).details(details));
        return true;
    }

    void write(String stream, Json item) {
        synchronized (writeLock) {
            if (hasEnded) {
                throw new StepCancelledException("the attempt of the step " + message.key + " has ended", null);
            }
            if (lostWrite == null) {
                queueHeartbeat(); // The details must keep their place among the items.
                try {
                    session.host.send(new Wire.WriteMessage()
                            .token(message.token).stream(stream).value(item));
                    written.acquireUninterruptibly();
                    lostWrite = writeError;
                } catch (PayloadException e) {
                    lostWrite = e;
                }
                if (lostWrite instanceof PayloadException || lostWrite instanceof StreamLimitExceededException) {
                    lostWrite = Step.nonRetryable(lostWrite);
                }
            }
            if (lostWrite != null) {
                throw lostWrite;
            }
        }
    }

    /** Lets the function take simulated time. */
    void skip(Duration duration) {
        queueHeartbeat();
        session.calls.ask(new Wire.SkipMessage().duration(duration).token(message.token));
    }
}
