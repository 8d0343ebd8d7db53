package fusee;

import fusee.errors.StepCancelledException;
import java.util.ArrayList;
import java.util.List;
import java.util.function.Consumer;
import java.util.function.Function;
import java.util.stream.Stream;

/**
 * An operation or a forked function that has begun. Only the workflow code of its run may use it.
 *
 * <pre>{@code
 * Task<String> goods = ctx.startStep("charge", shop::charge, 990L);
 * Task<String> postage = ctx.startStep("charge", shop::charge, 250L);
 * List<String> payments = ctx.all(List.of(goods, postage));
 * }</pre>
 *
 * @param <T> the type of its result
 */
public sealed class Task<T> permits Child {
    final Execution execution;
    final List<Consumer<Task<?>>> watchers = new ArrayList<>();
    long id; // That of its operation, if it has one.
    long order; // Its place among the run's outcomes, once it has one.
    long rank; // How many signals had arrived before that outcome.
    boolean hasEffects; // Its operation is neither a sleep nor a wait.
    Scheduler.Scope scope; // That of a forked function.
    Scheduler.Root root;
    String signal; // The name of the signal that it waits for.
    boolean needsSignal; // It waits for that signal without a timeout.
    String lastSignal; // The signal that a forked function has read after its last operation, until code gets its
    // result.
    Scheduler.Cancellation cancelled;
    boolean isDetached; // A cancellation of its caller reaches it only while code awaits it.

    boolean isPolled; // The code has called isDone.
    boolean hasRaced; // It was one of the tasks of first or race.
    boolean hasLostFirst; // Its latest call of first has returned another task.
    boolean hasLost; // A race has cancelled it.
    T value;

    private final Function<Wire.Event, T> reader;
    private Wire.Event unread; // The host's result, until the code has got it.
    private Exception error;
    private Runnable release;

    Task(Execution execution, Function<Wire.Event, T> reader) {
        this.execution = execution;
        this.reader = reader;
    }

    /**
     * Waits for the outcome, and returns the result or throws the exception. It may be called many times.
     *
     * @throws CancelledException if this task or the caller is cancelled first
     */
    public final T get() {
        execution.observe();
        if (execution.scheduler.current == null && hasOutcome()) { // A query must leave the run as it is.
            if (hasFailed()) {
                throw Task.<RuntimeException>rethrow(error());
            }
            return unread != null && execution.isAnswering() ? reader.apply(unread) : take();
        }
        execution.act();
        return await();
    }

    /**
     * Like {@link #get}, but for a cancelled step it waits until the function has really ended, and returns its result or
     * throws its exception. It waits for a cancelled child or completion in the same way.
     *
     * @throws StepCancelledException if the function has not finished, which does not prove that it had no effect; at once
     *     for a cancelled sleep, wait or read-only step
     */
    public final T outcome() {
        execution.act();
        if (cancelled == null || scope != null) {
            return await();
        }
        if (id == 0) {
            Scheduler.Fiber caller = execution.scheduler.current;
            if (cancelled == caller.cancelled && caller.mustStop()) {
                caller.isCancellationUnseen = false; // As after get(), the caller's later calls work.
            }
            throw new StepCancelledException("the call was cancelled before it began", null);
        }
        return execution
                .begin(new Task<T>(execution, reader), new Wire.OutcomeCommand().operation(id), null)
                .await();
    }

    /** Reports whether there is an outcome, so that {@link #get} would not wait. */
    public final boolean isDone() {
        execution.observe();
        isPolled |= !execution.isAnswering();
        return hasOutcome();
    }

    /**
     * Cancels this task, unless it has ended or is already cancelled. A step that has begun may still have its effect; see
     * {@link #outcome}. A forked function can clean up. A wait whose signal {@link #get} has not returned leaves that to the next reader.
     */
    public final void cancel() {
        execution.act();
        stop();
    }

    boolean hasOutcome() {
        return order > 0;
    }

    boolean hasFailed() {
        return error != null || (unread != null && unread.error != null);
    }

    /** Reports whether the code may ignore a failure. That of the cleanup after a cancellation always counts. */
    boolean mayFailUnobserved() {
        return hasLostFirst && cancelled == null;
    }

    boolean hasUnreadSignal() {
        return signal != null && unread != null && !unread.timedOut && !hasFailed();
    }

    /** Lets the cancellation of the current task end this one, perhaps at once. */
    void bindToCaller() {
        Scheduler.Fiber caller = execution.scheduler.current;
        root = caller.root;
        release = caller.scope.onCancel(cancellation -> {
            if (!isDetached || !watchers.isEmpty()) {
                abort(cancellation);
            }
        });
        if (caller.mustStop()) {
            abort(caller.cancelled);
        }
    }

    private void abort(Scheduler.Cancellation cancellation) {
        String reason = cancellation.reason;
        if (execution.operations.containsKey(id)) {
            execution.add(new Wire.CancelCommand().id(id).reason(reason.isEmpty() ? null : reason));
        }
        cancelled = cancellation;
        end(new CancelledException(reason));
    }

    void stop() {
        if (hasUnreadSignal()) {
            error = new CancelledException("");
            execution.inbox.giveBack(signal, unread);
        } else if (!hasOutcome() && cancelled == null) {
            if (scope == null) {
                abort(new Scheduler.Cancellation(""));
            } else {
                scope.cancel("");
            }
        }
    }

    void settle(Wire.Event result) {
        unread = result;
        end(null);
    }

    void end(Exception failure) {
        error = failure;
        order = execution.scheduler.nextNumber();
        rank = execution.rank;
        execution.operations.remove(id);
        if (release != null) {
            release.run();
        }
        if (failure == null ? hasFailed() : besidesCancellation(failure) != null) {
            execution.failed.add(this);
        }
        watchers.forEach(watcher -> watcher.accept(this));
    }

    /**
     * Waits for the outcome. If the caller's cancellation has reached this task too, it waits for the cleanup. It never
     * drops an outcome for a cancellation, which then fails the next call.
     */
    T await() {
        Scheduler.Fiber caller = execution.scheduler.current;
        execution.scheduler.waitUntil(
                List.of(this), () -> hasOutcome() || (caller.mustStop() && cancelled != caller.cancelled));
        if (!hasOutcome()) {
            throw caller.takeCancellation();
        }
        if (hasFailed()) {
            execution.failed.remove(this);
            if (cancelled != null) {
                awaitCancelledSubtasks();
            }
            if (cancelled == caller.cancelled
                    && caller.mustStop()
                    && FuseeException.find(error(), CancelledException.class).isPresent()) {
                caller.isCancellationUnseen = false;
            }
            throw Task.<RuntimeException>rethrow(
                    cancelled != null && scope == null ? error.fillInStackTrace() : error());
        }
        return take();
    }

    private T take() {
        Scheduler.Fiber caller = execution.scheduler.current;
        if (caller != null && (hasUnreadSignal() || lastSignal != null)) {
            caller.outcome.lastSignal = signal == null ? lastSignal : signal;
        }
        if (!execution.isAnswering()) {
            lastSignal = null;
        }
        if (unread != null) {
            value = reader.apply(unread);
            execution.inbox.unread.remove(unread);
            unread = null;
        }
        return value;
    }

    void awaitCancelledSubtasks() {
        for (var fiber : scope == null ? List.<Scheduler.Fiber>of() : List.copyOf(scope.fibers)) {
            if (fiber.cancelled != null && fiber != execution.scheduler.current) {
                execution.scheduler.waitUntil(List.of(fiber.outcome), fiber.outcome::hasOutcome);
            }
        }
    }

    Exception error() {
        if (error == null) {
            error = execution.session.setup.failures().restoreOutcome(unread.error);
        }
        return error;
    }

    String failureText() {
        return error == null ? unread.error.type + ": " + unread.error.message : error.toString();
    }

    /** Returns the failure in an exception, such as a suppressed one of a refund, or null if it is only a cancellation. */
    static Throwable besidesCancellation(Throwable error) {
        if (FuseeException.find(error, CancelledException.class).isEmpty()) {
            return error;
        }
        return Failures.chainOf(error).stream()
                .flatMap(link -> Stream.of(link.getSuppressed()))
                .filter(suppressed -> FuseeException.find(suppressed, CancelledException.class)
                        .isEmpty())
                .findFirst()
                .orElse(null);
    }

    /** Throws an exception as it is. A checked one comes from Kotlin, Lombok or the option throwCheckedExceptions. */
    @SuppressWarnings({"unchecked", "TypeParameterUnusedInFormals"})
    private static <E extends Throwable> E rethrow(Throwable error) throws E {
        throw (E) error;
    }
}
