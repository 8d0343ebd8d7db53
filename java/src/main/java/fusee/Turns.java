package fusee;

import fusee.errors.PayloadException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.BooleanSupplier;

/**
 * Takes the turns of all runs, one at a time and in order.
 *
 * <p>No thread is set aside for this, because each wake-up costs as much as a turn. The right to go on passes from thread
 * to thread: whoever adds a job to an idle queue begins it, a task's thread takes over to run code, and whoever brings
 * the code to rest answers and begins the next job. A thread runs workflow code only for its own run, so
 * a blocked turn never takes the reader or another run's thread with it.
 */
final class Turns {
    /** Code that computes gets this many times as long as code that waits, because a cold JVM is slow. */
    private static final int COMPUTING_FACTOR = 5;

    /** A virtual thread waits for a carrier while the application's own compute, which is no fault of its code. */
    private static final int UNSCHEDULED_FACTOR = 100;

    private static final Set<String> IN_BATCH =
            Set.of("step", "sleep", "now", "random", "uuid", "patched", "search", "write", "status");

    /** One event for one run. */
    static final class Turn {
        final Execution execution;
        final Wire.HostMessage message;
        final Wire.Event event;
        boolean isAwaited; // The event is a failure that the host must not report after the workflow's end.
        private final int index;
        private Message finish; // That of the attempt whose early turn this is.
        private long watchedMillis;
        private volatile boolean isSlow;

        private Turn(Execution execution, Wire.HostMessage message, int index) {
            this.execution = execution;
            this.message = message;
            this.index = index;
            this.event = index == 0 ? message.event : message.next.get(index - 1);
        }
    }

    final List<Definition<?, ?>> workflows;
    private final Session session;
    private final long timeoutMillis;
    private final Map<Long, Execution> executions = new HashMap<>(); // Only the reader uses this.
    private final AtomicReference<Turn> open = new AtomicReference<>();

    /** A job returns false if another thread has taken over. The host waits for answers, which bounds the queue. */
    private final Deque<BooleanSupplier> jobs = new ArrayDeque<>();

    private boolean isBusy;

    Turns(Session session, List<Definition<?, ?>> workflows, Duration timeout) {
        this.session = session;
        this.workflows = workflows;
        this.timeoutMillis = TimeUnit.MILLISECONDS.convert(timeout);
    }

    Execution executionOf(long run) {
        return executions.get(run);
    }

    void receive(Wire.HostMessage message) {
        Execution execution = message.run == 0 // The check of an input belongs to no run.
                ? new Execution(session, 0, message.event)
                : executions.computeIfAbsent(message.run, run -> new Execution(session, run, message.event));
        execution.newestTurn = message;
        submit(() -> begin(new Turn(execution, message, 0)));
    }

    /** Gives a step's value to its run before the host does, unless a turn has withdrawn that offer. */
    void takeEarly(Execution execution, Wire.HostMessage offeredAfter, Wire.HostMessage message, Message finish) {
        submit(() -> {
            if (execution.newestTurn != offeredAfter || !execution.awaits(message.event)) {
                session.host.queue(finish);
                return true;
            }
            var turn = new Turn(execution, message, 0);
            turn.finish = finish;
            return begin(turn);
        });
    }

    void evict(long run) {
        Execution execution = executions.remove(run);
        if (execution != null) {
            submit(() -> {
                execution.evict();
                return true;
            });
        }
    }

    void evictAll() {
        List.copyOf(executions.keySet()).forEach(this::evict);
    }

    private void submit(BooleanSupplier job) {
        synchronized (this) {
            jobs.add(job);
            if (isBusy) {
                return;
            }
            isBusy = true;
        }
        work();
    }

    private synchronized BooleanSupplier nextJob() {
        isBusy = !jobs.isEmpty();
        return jobs.poll();
    }

    private void work() {
        for (BooleanSupplier job = nextJob(); job != null; job = nextJob()) {
            if (!job.getAsBoolean()) {
                return;
            }
        }
        session.host.flush();
    }

    private boolean begin(Turn turn) {
        open.set(turn);
        return turn.execution.play(turn) && answer(turn);
    }

    /** Answers a turn whose code has come to rest, and goes on with the next jobs. */
    void finish(Turn turn) {
        try {
            if (answer(turn)) {
                work();
            }
        } catch (Throwable e) { // Such as a lack of memory. The host would wait for its answer for ever.
            session.host.kill();
            session.setup.logger().log(Level.ERROR, "the SDK cannot answer a turn, and has killed the host", e);
        }
    }

    /** Returns false if the watchdog has already answered. */
    private boolean answer(Turn turn) {
        if (!open.compareAndSet(turn, null)) {
            return false;
        }
        Execution execution = turn.execution;
        List<Wire.Event> next = turn.message.next;
        var answer =
                new Wire.CommandsMessage().run(execution.number).effect("none").early(turn.finish != null);
        List<Message> commands = execution.endTurn(answer);
        if (turn.isAwaited) {
            answer.awaited(true);
        }
        if (turn.isSlow) {
            answer.slow(true);
        }
        if (turn.finish != null) {
            omitResult(commands, turn.event.value);
        }
        boolean more = turn.index < next.size()
                && execution.awaits(next.get(turn.index))
                && commands.stream().allMatch(command -> IN_BATCH.contains(command.type()));
        try {
            session.host.queue(answer.commands(commands).more(more));
        } catch (PayloadException e) {
            more = false;
            session.host.queue(answer.commands(List.of())
                    .more(false)
                    .hold("calls in one turn that cannot be sent (" + e.getMessage() + ")"));
        }
        if (turn.finish != null) {
            session.host.queue(turn.finish);
        }
        if (more) {
            synchronized (this) {
                jobs.addFirst(() -> begin(new Turn(execution, turn.message, turn.index + 1)));
            }
        }
        return true;
    }

    /** Leaves out the input of an early turn's first step that passes on the turn's result. */
    private static void omitResult(List<Message> commands, Json result) {
        for (Message command : commands) {
            if (command instanceof Wire.StepCommand step && step.fields.remove("input", result)) {
                step.passesResult(true);
                return;
            }
        }
    }

    /** Gives up on a blocked turn. It counts ticks, so that a pause of the whole process counts as only one. */
    void watch() {
        Turn turn = open.get();
        if (turn == null || turn.watchedMillis > timeoutMillis) {
            return;
        }
        Thread thread = turn.execution.owner;
        int factor =
                thread == null ? UNSCHEDULED_FACTOR : thread.getState() == Thread.State.RUNNABLE ? COMPUTING_FACTOR : 1;
        turn.watchedMillis += Session.TICK_MILLIS / factor;
        if (turn.watchedMillis > timeoutMillis) {
            String stack = Sites.stackOf(thread);
            String what = "a turn of over " + timeoutMillis
                    + " ms, which blocks every run; wait only through the context, and"
                    + " move sleeps, futures, locks, requests and long computations into a step:"
                    + stack;
            session.threads.avoidsVirtual = true;
            // An interrupted initializer would leave its class unusable, also for the next try of this turn.
            turn.execution.scheduler.blocked = stack.contains("<clinit>") ? null : thread;
            turn.isSlow = !turn.execution.isDead;
            turn.execution.hold(what);
            session.threads.pool.execute(() -> finish(turn));
        }
    }
}
