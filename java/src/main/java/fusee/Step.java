package fusee;

import static java.nio.charset.StandardCharsets.UTF_8;

import fusee.errors.PayloadTooLargeException;
import fusee.errors.StepCancelledException;
import java.io.Serializable;
import java.time.Duration;
import java.util.Collections;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import tools.jackson.core.type.TypeReference;

/**
 * One call of a step's function. The function gets it from {@link #current}, and may pass it to other threads.
 *
 * <p>The SDK interrupts the function's thread at a timeout, at a cancellation, at the end of a close's drain, and when the
 * host dies.
 *
 * <p>The functional interfaces are serializable only so that the SDK can read a lambda's types. It never serializes one.
 *
 * <pre>{@code
 * ctx.step("charge", cents -> bank.charge(cents, Step.current().key()), order.cents());
 * }</pre>
 */
public final class Step {
    static final ThreadLocal<Step> CURRENT = new ThreadLocal<>();

    private static final int DETAILS_BYTES_MAX = 16 << 10;

    /** The function of a step. */
    @FunctionalInterface
    public interface Function<I, O> extends Serializable {
        /** Does the step's work. */
        O apply(I input) throws Exception;
    }

    /** The function of a step without an input. */
    @FunctionalInterface
    public interface Supplier<O> extends Serializable {
        /** Does the step's work. */
        O get() throws Exception;
    }

    /** The function of a step without a result. */
    @FunctionalInterface
    public interface Consumer<I> extends Serializable {
        /** Does the step's work. */
        void accept(I input) throws Exception;
    }

    /** The function of a step without an input or a result. */
    @FunctionalInterface
    public interface Action extends Serializable {
        /** Does the step's work. */
        void run() throws Exception;
    }

    /** Why the engine has asked a step to stop. */
    public enum CancelReason {
        /** The run no longer wants the step. */
        CANCELLED,
        /** The attempt has timed out. A step in a pool gets {@link #CANCELLED} instead. */
        TIMEOUT,
        /** This process closes or has lost the run, and another one goes on. */
        SHUTDOWN
    }

    /** It is null in a unit test without an engine. */
    final Attempt running;

    private final Wire.HostMessage message;
    private final Codec codec;

    Step(Attempt running, Wire.HostMessage message, Codec codec) {
        this.running = running;
        this.message = message;
        this.codec = codec;
    }

    /**
     * Returns the step whose function this thread runs.
     *
     * @throws IllegalStateException on any other thread, because a made-up key would merge or repeat payments
     */
    public static Step current() {
        return find().orElseThrow(() -> new IllegalStateException(
                "this thread runs no step's function; pass it the Step, or in a unit test use TestEngine.asStep"));
    }

    /** Returns the current step if there is one, for code that also runs elsewhere. */
    public static Optional<Step> find() {
        return Optional.ofNullable(CURRENT.get());
    }

    /** States the types of a function for which Java erases them, such as a lambda that returns a {@code List<Quote>}. */
    public static <I, O> Function<I, O> typed(
            TypeReference<I> input, TypeReference<O> output, Function<I, O> function) {
        return new Signature.Typed<>(
                new Signature(Signature.complete(input.getType()), Signature.complete(output.getType())), function);
    }

    /** States the result's type for a lambda without an input, as in {@code Step.typed(QUOTES, () -> page(10, 0))}. */
    public static <O> Supplier<O> typed(TypeReference<O> output, Supplier<O> function) {
        return new Signature.TypedSupplier<>(new Signature(void.class, Signature.complete(output.getType())), function);
    }

    /** States the types of a function in a generic helper. */
    public static <I, O> Function<I, O> typed(Class<I> input, Class<O> output, Function<I, O> function) {
        return new Signature.Typed<>(new Signature(Signature.complete(input), Signature.complete(output)), function);
    }

    /** Returns an exception to throw that ends the step's retries. The workflow gets the given one. */
    public static RuntimeException nonRetryable(Throwable error) {
        return new Failures.Verdict(error, null);
    }

    /** Returns an exception to throw that sets the delay before the next attempt, if the {@link Retry} allows one. */
    public static RuntimeException retryAfter(Throwable error, Duration delay) {
        return new Failures.Verdict(error, Objects.requireNonNull(delay));
    }

    static <I> Function<I, Void> withoutResult(Consumer<I> function) {
        return input -> {
            function.accept(input);
            return null;
        };
    }

    /** Returns the idempotency key. It is the same for all attempts, also after a crash. */
    public String key() {
        return message.key;
    }

    /** Returns the step's name. */
    public String name() {
        return message.name;
    }

    /** Returns the name of the calling workflow. */
    public String workflow() {
        return Objects.toString(message.workflow, "");
    }

    /** Returns the number of the attempt, from 1. A call that a crash has interrupted does not count. */
    public int attempt() {
        return (int) message.attempt;
    }

    /** Returns the headers of the run's start. */
    public Map<String, String> headers() {
        return Collections.unmodifiableMap(message.headers);
    }

    /**
     * Reports that the step makes progress. It does not wait.
     *
     * @throws StepCancelledException if the engine has asked the step to stop
     */
    public void heartbeat() {
        heartbeat(null);
    }

    /** Reports progress with details of at most 16 KiB, from which a later attempt can resume. */
    public void heartbeat(Object details) {
        Json json = details == null ? null : Attempt.withoutRetry(() -> codec.encodeUntyped(details));
        if (json != null && json.text().getBytes(UTF_8).length > DETAILS_BYTES_MAX) {
            throw nonRetryable(
                    new PayloadTooLargeException("the details of a heartbeat may have at most 16 KiB", null));
        }
        if (running != null) {
            running.heartbeat(json);
        }
    }

    /** Returns the newest stored details of an earlier attempt. */
    public <T> Optional<T> lastHeartbeat(Class<T> type) {
        Signature.complete(type);
        return Json.isNull(message.details)
                ? Optional.empty()
                : Optional.ofNullable(codec.<T>decode(message.details, type));
    }

    /**
     * Throws if the engine is closing, or has asked the step to stop. After a close, the step runs again and can resume
     * from its heartbeat, whatever the function does with the exception. A function that never calls this may finish
     * within the drain.
     */
    public void stopIfClosing() {
        if (running != null) {
            running.stopIfClosing();
        }
    }

    /** Reports whether the engine is closing. Unlike after {@link #stopIfClosing}, the function's outcome still counts. */
    public boolean isDraining() {
        return running != null && running.isClosing;
    }

    /** Returns why the engine has asked the step to stop, if it has. */
    public Optional<CancelReason> cancelReason() {
        return Optional.ofNullable(running == null ? null : running.cancelReason);
    }

    /** Adds an item to a stream, and waits until the engine has room for more. If the step runs again, readers get a restart. */
    public <T> void write(RunStream<T> stream, T item) {
        Json json = Attempt.withoutRetry(() -> codec.encode(item, stream.type));
        if (running != null) {
            running.write(stream.name(), json);
        }
    }
}
