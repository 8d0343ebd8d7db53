package fusee;

import java.time.Duration;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Deque;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.NavigableMap;
import java.util.Set;
import java.util.concurrent.ConcurrentSkipListMap;
import java.util.concurrent.Semaphore;
import java.util.function.BooleanSupplier;
import java.util.function.Consumer;
import java.util.function.Supplier;
import java.util.stream.Collectors;

/**
 * Decides the order in which a run's tasks go on, and so the order of their calls. Stored runs depend on that order, so
 * it must not change.
 */
final class Scheduler {
    /** A loop that catches Throwable would spin for ever, so its thread is given up after so many throws. */
    private static final int THROWS_MAX = 100;

    private static final int SITES_MAX = 10;

    private static final ThreadLocal<Fiber> FIBER = new ThreadLocal<>();

    /** One request to stop. Its identity tells it from an earlier one with the same reason. */
    static final class Cancellation {
        final String reason;

        Cancellation(String reason) {
            this.reason = reason;
        }
    }

    /** The thread of a task. It runs only while it has the turn. */
    static final class Fiber {
        final Semaphore resume = new Semaphore(0);
        long number;
        Root root;
        Scope own;
        Scope scope; // That of its calls: its own, or that of a shield.
        Runnable code;
        Task<?> outcome;
        Thread thread;
        boolean isReady;
        int waitsSinceCancellation;
        int throwCount;
        Cancellation cancelled; // The newest.
        boolean isCancellationUnseen;

        boolean isShielded() {
            return scope != own;
        }

        /** Reports whether the task's next call must fail. */
        boolean mustStop() {
            return isCancellationUnseen && !isShielded();
        }

        /** Returns the cancellation for the task to throw. Its later calls work. */
        CancelledException takeCancellation() {
            isCancellationUnseen = false;
            return new CancelledException(cancelled.reason);
        }
    }

    /** The workflow's function or one call of a handler, with the tasks that it has started. */
    static final class Root {
        final Set<Fiber> fibers = new HashSet<>();
        Fiber first;
        Message end; // It reports how the first task has ended.
        Wire.Event event; // The one that has called a handler.
        boolean isCancelled;

        void cancel(String reason) {
            isCancelled = true;
            first.own.cancel(reason);
        }

        /** Returns the lines at which some of the tasks wait. */
        String sites() {
            return fibers.stream()
                    .limit(SITES_MAX)
                    .map(fiber -> Sites.of(fiber.thread.getStackTrace()))
                    .distinct()
                    .collect(Collectors.joining(", "));
        }
    }

    /** What one cancellation reaches. It also lists the members of the scopes below it, oldest first. */
    static final class Scope {
        final Set<Fiber> fibers = new LinkedHashSet<>();
        private final Set<Consumer<Cancellation>> waits = new LinkedHashSet<>();
        private final Scope parent;

        Scope(Scope parent) {
            this.parent = parent;
        }

        void cancel(String reason) {
            var cancellation = new Cancellation(reason);
            for (Fiber fiber : fibers) {
                fiber.cancelled = cancellation;
                fiber.isCancellationUnseen = true;
                fiber.outcome.cancelled = cancellation;
            }
            List.copyOf(waits).forEach(wait -> wait.accept(cancellation));
        }

        /** Has a cancellation call a function, until the caller runs the result. */
        Runnable onCancel(Consumer<Cancellation> wait) {
            upwards(scope -> scope.waits.add(wait));
            return () -> upwards(scope -> scope.waits.remove(wait));
        }

        private void upwards(Consumer<Scope> action) {
            for (Scope scope = this; scope != null; scope = scope.parent) {
                action.accept(scope);
            }
        }
    }

    /** It is null while code may only read. */
    Fiber current;

    Root main;

    /** The thread that the watchdog has given up on. */
    volatile Thread blocked;

    private final Execution execution;
    private final NavigableMap<Long, Fiber> fibers = new ConcurrentSkipListMap<>();
    private final Deque<Fiber> ready = new ArrayDeque<>();
    private final Map<Task<?>, BooleanSupplier> conditions = new LinkedHashMap<>();
    private final List<Root> ending = new ArrayList<>();
    private Task<?> cleanupWait; // The newest condition without a timeout of the cancelled workflow.
    private long lastNumber;
    private volatile boolean isEvicted;

    Scheduler(Execution execution) {
        this.execution = execution;
    }

    long nextNumber() {
        return ++lastNumber;
    }

    /** Adds a task below the current one. It begins after those that are ready. */
    <T> Task<T> fork(Supplier<T> code) {
        execution.refuseAfterContinue();
        var task = new Task<T>(execution, null);
        if (current.mustStop()) {
            task.bindToCaller();
        } else {
            spawn(current.root, current.scope, task, () -> task.value = code.get());
        }
        return task;
    }

    private Fiber spawn(Root root, Scope parent, Task<?> outcome, Runnable code) {
        var fiber = new Fiber();
        fiber.number = nextNumber();
        fiber.root = root;
        fiber.own = new Scope(parent);
        fiber.scope = fiber.own;
        fiber.code = code;
        fiber.outcome = outcome;
        outcome.scope = fiber.own;
        fibers.put(fiber.number, fiber);
        root.fibers.add(fiber);
        fiber.own.upwards(scope -> scope.fibers.add(fiber));
        wake(fiber);
        return fiber;
    }

    /** Adds the first task of a root. Its code returns the command that reports its end. */
    Root spawnRoot(Supplier<Message> code) {
        var root = new Root();
        root.first = spawn(root, null, new Task<Void>(execution, null), () -> {
            root.end = code.get();
            if (execution.isDead) {
                return;
            }
            if (root != main && root.fibers.size() == 1) {
                endRoot(root);
            } else { // The workflow's end comes last.
                ending.add(ending.contains(main) ? ending.indexOf(main) : ending.size(), root);
            }
        });
        return root;
    }

    private boolean mayEnd(Root root) {
        if (root == main && !(root.end instanceof Wire.FailCommand) && execution.inbox.handlesGivenBack()) {
            return false; // The host waits only for the handlers that it has called.
        }
        return root.fibers.stream().noneMatch(fiber -> fiber.isShielded() || fiber.cancelled != null);
    }

    private void endRoot(Root root) {
        ending.remove(root);
        if (root == main) {
            execution.end(root);
            return;
        }
        execution.inbox.handlers.remove(root.event.handler);
        root.fibers.forEach(fiber -> fiber.root = main); // The workflow inherits those that go on.
        main.fibers.addAll(root.fibers);
        execution.add(root.end);
    }

    void wake(Fiber fiber) {
        if (!fiber.isReady) {
            fiber.isReady = true;
            ready.addLast(fiber);
        }
    }

    /**
     * Passes the turn to the oldest ready task. If there is none, it wakes one condition, or ends one root.
     *
     * @return true if the code is at rest, and false if another thread now has the turn
     */
    boolean advance(boolean mayRunCode) {
        current = null;
        try {
            while (!execution.isDead) {
                Fiber next = ready.poll();
                if (next != null && next.thread == null && next.cancelled != null) {
                    end(next, new CancelledException(next.cancelled.reason));
                } else if (next != null) {
                    switchTo(next);
                    return false;
                } else if (!mayRunCode && !conditions.isEmpty()) {
                    execution.onSpareThread(this::passTurn);
                    return false;
                } else if (!wakeCondition()) {
                    Root root = ending.isEmpty()
                            ? null
                            : ending.stream().filter(this::mayEnd).findFirst().orElse(null);
                    if (root != null) {
                        endRoot(root);
                    } else if (!cancelStuckHandlers()) {
                        break;
                    }
                }
            }
        } catch (Throwable e) { // A predicate has thrown, or the system has refused a thread.
            current = null;
            execution.holdFor(e);
        }
        execution.owner = null;
        return true;
    }

    private void switchTo(Fiber fiber) {
        boolean isNew = fiber.thread == null;
        if (isNew) {
            fiber.thread = execution.session.threads.forTask("fusee-run-" + execution.info.id(), () -> run(fiber));
        }
        fiber.isReady = false;
        current = fiber;
        execution.owner = null;
        if (isNew) {
            fiber.thread.start();
        } else {
            fiber.resume.release();
        }
    }

    private void passTurn() {
        Turns.Turn turn = execution.turn;
        if (advance(true)) {
            execution.session.turns.finish(turn);
        }
    }

    private void run(Fiber fiber) {
        Execution.CURRENT.set(execution);
        FIBER.set(fiber);
        execution.owner = fiber.thread;
        try {
            Exception failure = null;
            try {
                fiber.code.run();
            } catch (Exception e) {
                failure = e;
            }
            if (!execution.isDead) {
                end(fiber, failure);
            }
        } catch (Throwable e) {
            execution.holdFor(e);
        } finally {
            leave(fiber);
        }
    }

    private void leave(Fiber fiber) {
        fibers.remove(fiber.number);
        if (isEvicted) {
            evict();
        } else {
            passTurn();
        }
    }

    private void end(Fiber fiber, Exception failure) {
        fibers.remove(fiber.number);
        fiber.root.fibers.remove(fiber);
        fiber.own.upwards(scope -> scope.fibers.remove(fiber));
        fiber.outcome.end(failure);
    }

    /** Suspends the current task until {@code isOver}, which it asks after a cancellation and after each task's end. */
    void waitUntil(List<? extends Task<?>> tasks, Consumer<Task<?>> onEnd, BooleanSupplier isOver) {
        if (isOver.getAsBoolean()) {
            return;
        }
        Fiber fiber = current;
        Consumer<Task<?>> watcher = onEnd.andThen(task -> wake(fiber));
        tasks.forEach(task -> task.watchers.add(watcher));
        Runnable release = fiber.scope.onCancel(cancellation -> wake(fiber));
        do {
            passTurn();
            fiber.resume.acquireUninterruptibly();
            execution.owner = fiber.thread;
            if (execution.isDead) {
                throw unwind();
            }
        } while (!isOver.getAsBoolean());
        release.run();
        tasks.forEach(task -> task.watchers.remove(watcher));
    }

    void waitUntil(List<? extends Task<?>> tasks, BooleanSupplier isOver) {
        waitUntil(tasks, task -> {}, isOver);
    }

    /** Waits until a predicate holds, and returns false if the timeout passes first. The timeout may be null. */
    boolean await(BooleanSupplier predicate, Duration timeout) {
        Fiber fiber = current;
        if (fiber.mustStop()) {
            throw fiber.takeCancellation();
        }
        current = null;
        try {
            if (predicate.getAsBoolean()) {
                return true;
            }
        } catch (RuntimeException e) {
            execution.holdFor(e);
            throw unwind();
        } finally {
            current = fiber;
        }
        execution.refuseAfterContinue();
        var wait = new Task<Void>(execution, null);
        Task<Void> timer = timeout == null
                ? wait
                : execution.begin(new Wire.SleepCommand().name("condition").duration(timeout));
        wait.bindToCaller();
        conditions.put(wait, predicate);
        if (fiber == main.first && main.isCancelled && timeout == null) {
            cleanupWait = wait;
        }
        waitUntil(List.of(wait, timer), () -> wait.hasOutcome() || timer.hasOutcome());
        conditions.remove(wait);
        boolean holds = wait.hasOutcome();
        (holds ? timer : wait).stop();
        (holds ? wait : timer).await();
        return holds;
    }

    /** Wakes the oldest condition that holds. Its code may make the others false again. */
    private boolean wakeCondition() {
        for (var condition : conditions.entrySet()) {
            if (condition.getValue().getAsBoolean()) {
                condition.getKey().end(null);
                return true;
            }
        }
        return false;
    }

    /**
     * Cancels the handlers that a cancelled workflow waits for, once only a further message could end them. The host would
     * cancel them only after the workflow's end, so each would wait for the other.
     */
    private boolean cancelStuckHandlers() {
        BooleanSupplier predicate = conditions.get(cleanupWait);
        if (predicate == null
                || !execution.operations.values().stream()
                        .allMatch(task -> task.needsSignal || (task.isDetached && task.watchers.isEmpty()))) {
            return false;
        }
        execution.inbox.wasAskedAboutHandlers = false;
        if (predicate.getAsBoolean() || !execution.inbox.wasAskedAboutHandlers) {
            return false;
        }
        List<Root> stuck = execution.inbox.handlers.values().stream()
                .filter(root -> !root.isCancelled)
                .toList();
        stuck.forEach(root -> root.cancel(main.first.cancelled.reason));
        return !stuck.isEmpty();
    }

    /** Lets the newest task of dead code unwind. At its end, it does the same for the next. */
    void evict() {
        isEvicted = true;
        for (var last = fibers.pollLastEntry(); last != null; last = fibers.pollLastEntry()) {
            Thread thread = last.getValue().thread;
            last.getValue().resume.release();
            if (thread != null && thread == blocked) {
                thread.interrupt();
            } else if (thread != null && thread.getState() != Thread.State.NEW) {
                return;
            }
        }
    }

    /** Returns the error that ends a task of dead code. */
    Execution.Unwind unwind() {
        Fiber fiber = FIBER.get();
        if (fiber != null && ++fiber.throwCount > THROWS_MAX) {
            String text = "run " + execution.info.id() + ": the code catches Throwable or Error around " + Sites.here()
                    + ", so its thread is lost; catch Exception instead";
            execution.session.setup.diagnostics().send("caught-eviction", text);
            leave(fiber);
            new Semaphore(0).acquireUninterruptibly();
        }
        return new Execution.Unwind("the engine is removing this run from memory; do not catch this error");
    }
}
