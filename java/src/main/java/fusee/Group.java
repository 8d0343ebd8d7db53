package fusee;

import java.util.Comparator;
import java.util.List;
import java.util.stream.Stream;

/** Some tasks that the current one waits for together. */
final class Group<T extends Task<?>> {
    private final Execution execution;
    private final Scheduler scheduler;
    private final Scheduler.Fiber caller;
    private final List<T> tasks;
    private int endedCount;
    private Task<?> firstFailed;

    Group(Execution execution, List<? extends T> tasks) {
        execution.act();
        this.execution = execution;
        this.scheduler = execution.scheduler;
        this.caller = scheduler.current;
        this.tasks = List.copyOf(tasks);
        if (tasks.stream().anyMatch(task -> task.execution != execution)) {
            throw execution.refuse("a wait for a task of another run");
        }
    }

    T first() {
        T winner = awaitWinner();
        tasks.forEach(task -> task.hasLostFirst = !task.equals(winner));
        return winner;
    }

    private T awaitWinner() {
        if (tasks.isEmpty()) {
            throw execution.refuse("a race without tasks");
        }
        if (tasks.stream().anyMatch(task -> task.hasLost)) {
            throw execution.refuse(
                    "a race with a task that an earlier race has cancelled; begin it anew, or use first");
        }
        tasks.forEach(task -> task.hasRaced = true);
        catchUp();
        scheduler.waitUntil(tasks, () -> caller.mustStop() || tasks.stream().anyMatch(Task::hasOutcome));
        T winner = earliest();
        if (winner == null || (winner.cancelled == caller.cancelled && caller.mustStop())) {
            throw caller.takeCancellation();
        }
        if (!winner.hasFailed()) {
            winner.await(); // Its signal counts as read.
        }
        return winner;
    }

    /** Returns the task whose outcome has arrived first, or null. */
    private T earliest() {
        return tasks.stream()
                .filter(Task::hasOutcome)
                .min(Comparator.<T>comparingLong(task -> task.rank).thenComparingLong(task -> task.order))
                .orElse(null);
    }

    /** Lets the signals that are older than the earliest outcome reach the waits of a race. */
    private void catchUp() {
        T best = earliest();
        if (best == null || best.rank == 0 || caller.cancelled != null || execution.next != null) {
            return;
        }
        if (tasks.stream().anyMatch(task -> !task.hasOutcome() && (task.signal != null || task.scope != null))) {
            Task<Void> end = execution.begin(new Wire.SleepCommand().afterSignals(best.rank));
            List<Task<?>> all =
                    Stream.<Task<?>>concat(tasks.stream(), Stream.of(end)).toList();
            scheduler.waitUntil(all, () -> end.hasOutcome() || !best.equals(earliest()));
            end.stop();
        }
    }

    T race() {
        List<T> finished = tasks.stream().filter(Task::hasOutcome).toList();
        T winner;
        try {
            winner = awaitWinner();
        } catch (CancelledException e) {
            stopAll();
            throw withFailedCleanup(e);
        }
        for (T task : finished) { // A function may have acted on its signal, so the SDK cannot give that back.
            if (task.lastSignal != null && task.value != null) {
                throw execution.refuse(
                        "a race that would drop the signal \"" + task.lastSignal
                                + "\", which a losing fork has already read; use ctx.startWait instead of that fork, or ctx.first");
            }
        }
        if (!winner.hasFailed()) {
            finished.forEach(execution.failed::remove); // They have lost, so their failures do not count.
        }
        tasks.forEach(task -> task.hasLost = !task.hasOutcome() || task.hasUnreadSignal());
        stopAll();
        if (winner.hasFailed()) {
            withFailedCleanup(winner.error());
        }
        winner.await();
        return winner;
    }

    /** Waits until all tasks have a result, or else stops them and throws the earliest exception. */
    void all() {
        tasks.stream().filter(Task::hasOutcome).forEach(this::count);
        scheduler.waitUntil(
                tasks, this::count, () -> endedCount == tasks.size() || firstFailed != null || caller.mustStop());
        if (endedCount == tasks.size() && firstFailed == null) {
            return;
        }
        stopAll();
        if (tasks.stream().noneMatch(Task::hasFailed)) {
            return; // All were shielded, so the cancellation fails the next call instead.
        }
        if (caller.mustStop()) {
            throw withFailedCleanup(caller.takeCancellation());
        }
        withFailedCleanup(firstFailed.error());
        firstFailed.await();
    }

    private void count(Task<?> task) {
        endedCount++;
        if (task.hasFailed() && (firstFailed == null || task.order < firstFailed.order)) {
            firstFailed = task;
        }
    }

    /** Cancels the tasks that no cancellation has reached, and waits for them and for their cancelled subtasks. */
    private void stopAll() {
        // The pending ones go first, so that none of them gets a signal that another gives back.
        tasks.stream().filter(task -> !task.hasOutcome()).forEach(Task::stop);
        tasks.forEach(Task::stop);
        for (T task : tasks) {
            if (task.scope != null && task.hasFailed() && task.cancelled == null) { // It may have left work behind.
                task.cancelled = new Scheduler.Cancellation("");
                task.scope.cancel("");
            }
        }
        for (T task : tasks) {
            scheduler.waitUntil(List.of(task), task::hasOutcome);
            task.awaitCancelledSubtasks();
        }
    }

    /** Adds the failures of the other tasks, such as that of a refund, as suppressed exceptions. */
    @SuppressWarnings("ReferenceEquality") // An exception cannot suppress itself, but may suppress an equal one.
    private <E extends Exception> E withFailedCleanup(E error) {
        for (T task : tasks) {
            if (execution.failed.remove(task) && task.error() != error) {
                error.addSuppressed(Task.besidesCancellation(task.error()));
            }
        }
        return error;
    }
}
