package fusee;

import fusee.errors.EncodeException;
import fusee.errors.ReadOnlyViolationException;
import java.lang.System.Logger.Level;
import java.lang.reflect.Type;
import java.time.ZoneOffset;
import java.util.ArrayList;
import java.util.Collections;
import java.util.Iterator;
import java.util.LinkedHashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Supplier;

/**
 * One load of a run's code. It turns the host's events into outcomes, and the code's calls into commands. Only the thread
 * that has the turn uses its plain fields.
 */
final class Execution {
    /** The execution whose code this thread runs. */
    static final ThreadLocal<Execution> CURRENT = new ThreadLocal<>();

    /** Ends code that must not go on. It is an Error, so that {@code catch (Exception e)} lets it pass. */
    static final class Unwind extends Error {
        Unwind(String message) {
            super(message, null, false, false);
        }
    }

    final Session session;
    final Codec codec;
    final long number;
    final Context.Info info;
    final Context context = new Context(this);
    final Scheduler scheduler = new Scheduler(this);
    final Inbox inbox = new Inbox(this);
    final Map<Long, Attempt.Call> steps = new ConcurrentHashMap<>();
    final Map<Long, Task<?>> operations = new LinkedHashMap<>();

    /** The tasks whose exception the code has not got. */
    final Set<Task<?>> failed = new LinkedHashSet<>();

    /** The patches whose last answer was false. */
    final Set<String> oldBranches = new LinkedHashSet<>();

    /** The thread that runs the code now. It is null while the turn waits for a thread to be scheduled. */
    volatile Thread owner;

    /** Whether the run is held or evicted. */
    volatile boolean isDead;

    volatile Wire.HostMessage newestTurn;

    Turns.Turn turn;
    Iterator<Long> recordedNow;
    Iterator<Double> recordedRandom;
    Iterator<String> recordedUuid;
    Map<String, Long> recordedLimits;
    OwnSearch search;

    /** Whether the run has format level 7, so that a deploy may change its limits and its empty results. */
    final boolean acceptsEdits;

    /** Whether the run has format level 8, so that the input of a step may hold exceptions. */
    private final boolean passesExceptions;

    /** Whether the run has format level 9, so that the earliest arrival wins a race. */
    final boolean ranksRaces;

    /** The rank of the outcomes of this turn. */
    long rank;

    /** The command that continues the run as new, once the code has asked for that. */
    Message next;

    private List<Message> commands = new ArrayList<>();
    private long lastId;
    private long signalsBefore; // How many signals had arrived before the newest timer or child.
    private int mapsSinceLastId;
    private long lastSettled;
    private boolean isInTurn;
    private String held;

    Execution(Session session, long number, Wire.Event begin) {
        this.session = session;
        // The check of an input, which has the number 0, belongs to no run.
        var rules = number == 0 || begin.formatLevel >= 9 ? Codec.Rules.PRESENT : Codec.Rules.BELOW_LEVEL_9;
        this.codec = session.setup.codec().with(rules);
        this.number = number;
        this.acceptsEdits = begin.formatLevel >= 7;
        this.passesExceptions = begin.formatLevel >= 8;
        this.ranksRaces = begin.formatLevel >= 9;
        var schedule = Optional.ofNullable(begin.schedule)
                .map(start -> new Context.ScheduledStart(
                        start.name,
                        Json.instantOf(start.scheduledAt).atOffset(ZoneOffset.ofTotalSeconds((int) start.offset)),
                        start.isManual));
        this.info = new Context.Info(
                begin.id,
                begin.ordinal,
                begin.workflow,
                begin.version,
                Collections.unmodifiableMap(begin.headers),
                schedule);
    }

    /** Applies an event. Returns true if the code is at rest, and false if another thread will finish the turn. */
    boolean play(Turns.Turn turn) {
        synchronized (this) {
            isInTurn = true;
            if (isDead) {
                return true;
            }
        }
        this.turn = turn;
        Wire.Event event = turn.event;
        signalsBefore = Math.max(signalsBefore, event.signals);
        rank = ranksRaces && event.type.equals("result") && event.number > 0 ? event.number - 1 : signalsBefore;
        switch (event.type) {
            case "check", "query", "validate" -> {
                onSpareThread(() -> {
                    add(inbox.answer(event));
                    owner = null;
                    session.turns.finish(turn);
                });
                return false;
            }
            case "begin" -> {
                recordedNow = event.recorded.now.iterator();
                recordedRandom = event.recorded.random.iterator();
                recordedUuid = event.recorded.uuid.iterator();
                recordedLimits = event.recorded.mapLimits;
                search = new OwnSearch(event);
                scheduler.main = scheduler.spawnRoot(() -> runWorkflow(event.input));
            }
            case "result" -> deliver(event);
            case "signal", "update" -> inbox.callHandler(event);
            case "cancel" -> scheduler.main.cancel(event.reason);
            case "cancel_handler" -> inbox.cancelHandlers(event);
            default -> hold("a turn with the unknown event " + event.type);
        }
        return scheduler.advance(false);
    }

    void onSpareThread(Runnable code) {
        session.threads.pool.execute(() -> {
            owner = Thread.currentThread();
            CURRENT.set(this);
            try {
                code.run();
            } finally {
                CURRENT.remove();
            }
        });
    }

    /** Returns the commands of the turn, or else puts the reason of a hold into the answer. */
    synchronized List<Message> endTurn(Wire.CommandsMessage answer) {
        List<Message> given = commands;
        commands = new ArrayList<>();
        isInTurn = false;
        answer.hold(held);
        return held == null ? given : List.of();
    }

    private Message runWorkflow(Json input) {
        try {
            var definition = session.turns.workflows.stream()
                    .filter(one -> one.matches(info))
                    .findFirst()
                    .orElseThrow();
            Json result = definition.run(this, input);
            return next == null ? new Wire.ReturnCommand().value(result) : next;
        } catch (Exception | Unwind e) {
            if (isDead || (next != null && FuseeException.find(e, Unwind.class).isPresent())) {
                return next;
            }
            Wire.Failure failure = failureOf(e);
            return failure == null ? new Wire.CancelledCommand() : new Wire.FailCommand().error(failure);
        }
    }

    /** Records the exception that ends the current task. Returns null if that is only its cancellation. */
    Wire.Failure failureOf(Throwable error) {
        Throwable failure = scheduler.current.cancelled == null ? error : Task.besidesCancellation(error);
        return failure == null ? null : session.setup.failures().record(failure);
    }

    /** Gives the workflow's end, and deals with the outcomes that its code has not looked at. */
    @SuppressWarnings("ReferenceEquality") // Only this very command continues the run.
    void end(Scheduler.Root main) {
        boolean continues = main.end == next && !main.isCancelled;
        boolean succeeds = continues || main.end instanceof Wire.ReturnCommand;
        // A run that fails at its first exception cannot get the others, and hides no failure.
        for (Task<?> task : failed) {
            if (task.mayFailUnobserved()) {
                continue;
            }
            warn(
                    succeeds ? "unawaited-failure" : "cancelled-tasks",
                    "an operation or a task has failed, and the workflow has not called its get(): "
                            + task.failureText());
        }
        if (!main.fibers.isEmpty() && !turn.message.replaying) {
            boolean losesWork =
                    operations.values().stream().anyMatch(task -> task.hasEffects && !task.watchers.isEmpty());
            warn(
                    succeeds && losesWork ? "unfinished-tasks" : "cancelled-tasks",
                    "the workflow ends before " + main.fibers.size() + " of its tasks, which wait at " + main.sites()
                            + "; their further work and cleanup is lost, so call get() on each, or cancel() in a finally block");
        }
        if (main.end instanceof Wire.ReturnCommand && main.isCancelled) {
            warn(
                    "ignored-cancellation",
                    "the run was cancelled, but completes, because its code has returned a result");
        }
        inbox.leave(continues);
        add(main.end == next && !continues ? new Wire.CancelledCommand() : main.end);
    }

    private void deliver(Wire.Event event) {
        // After an early turn, the host may still run this step again, so only the last one's code goes.
        steps.remove(lastSettled);
        lastSettled = Long.parseLong(event.id);
        if (event.asksClasses) {
            reportClasses(event.error);
        }
        Task<?> task = operations.get(lastSettled);
        if (task == null) {
            return;
        }
        turn.isAwaited = event.error != null && task.mayFailUnobserved();
        if (task.signal != null && event.error == null && !event.timedOut) {
            inbox.deliver(task, event);
        } else {
            task.settle(event);
        }
    }

    private void reportClasses(Wire.Failure error) {
        Failures failures = session.setup.failures();
        add(new Wire.ErrorClassesCommand().restored(failures.restorableNames(error)));
        // An older run has no record of its classes. But a local step's exception has had its class.
        if (!acceptsEdits && turn.message.replaying && steps.containsKey(lastSettled)) {
            failures.missingClass(error)
                    .ifPresent(name -> report(
                            "missing-error-class",
                            "has an error of the class " + name + ", which no longer exists, so the code may take"
                                    + " another branch; register its successor under that name"));
        }
    }

    MapLimit beginMap(int limit) {
        return new MapLimit(this, lastId + "." + mapsSinceLastId++, limit);
    }

    boolean awaits(Wire.Event result) {
        return !isDead && operations.containsKey(Long.parseLong(result.id));
    }

    void add(Message command) {
        commands.add(command);
    }

    /** Adds a command of the code, in a replay with the line of its call. */
    void give(Message command) {
        boolean isOmitted = turn.message.omitSites && command instanceof Wire.StepCommand;
        if (turn.message.needsSites || (turn.message.replaying && !isOmitted)) {
            command.put("site", Sites.here());
        }
        add(command);
    }

    /** Begins an operation, whose result the host delivers in a later turn. */
    <T extends Task<?>> T begin(T task, Message command, Attempt.Code code) {
        refuseAfterContinue();
        task.bindToCaller();
        if (!task.hasOutcome()) {
            Scheduler.Fiber caller = scheduler.current;
            if (caller.cancelled != null
                    && !caller.isShielded()
                    && code == null
                    && !(command instanceof Wire.OutcomeCommand)
                    && ++caller.waitsSinceCancellation == 2) {
                warn(
                        "ignored-cancellation",
                        "a cancelled task waits again at " + Sites.here()
                                + ", and keeps its run open; a loop must not swallow the CancelledException");
            }
            caller.outcome.lastSignal = null;
            task.id = ++lastId;
            task.hasEffects = task.signal == null && !(command instanceof Wire.SleepCommand);
            mapsSinceLastId = 0;
            operations.put(task.id, task);
            give(command.put("id", task.id));
            if (code != null) {
                steps.put(task.id, new Attempt.Call(code, (Json) command.fields.get("input")));
            }
        }
        return task;
    }

    Task<Void> begin(Message command) {
        return begin(new Task<Void>(this, event -> null), command, null);
    }

    /** The SDK cannot tell {@code finally} from {@code catch (Throwable t)}, where a step would undo a healthy run. */
    void refuseAfterContinue() {
        if (next != null && scheduler.current == scheduler.main.first) {
            throw refuse(
                    "an operation after continueAsNew, in a catch or finally block; call continueAsNew after the try statement");
        }
    }

    /** Lets the caller read the run's state. It ends any thread but the one that has the turn. */
    void observe() {
        if (CURRENT.get() != this) {
            String what = "a call of its context from a step or a foreign thread at " + Sites.here()
                    + "; use ctx.fork instead of threads, futures and parallel streams, and pass a step what it needs as its input";
            log(Level.ERROR, "the code has made " + what, null);
            hold(what);
            throw new Unwind("run " + info.id() + " has made " + what);
        }
        if (isDead) {
            throw scheduler.unwind();
        }
    }

    /** Lets the caller give commands or wait. */
    void act() {
        observe();
        if (scheduler.current == null) {
            if (!isAnswering()) {
                throw refuse("a call in a predicate, which must not wait, read the time or change the run");
            }
            throw new ReadOnlyViolationException(
                    "a query handler or a validator must not wait or change the run, as at " + Sites.here(), null);
        }
    }

    boolean isAnswering() {
        return turn.event.type.equals("query") || turn.event.type.equals("validate");
    }

    static void refuseClientCall() {
        Execution execution = CURRENT.get();
        if (execution != null) {
            throw execution.refuse(
                    "a call of a client, which every replay would repeat; use the context, or move it into a step");
        }
    }

    /** Has the host hold the run. The text continues "the code has made". Any thread may call this. */
    void hold(String what) {
        synchronized (this) {
            if (isDead) {
                return;
            }
            isDead = true;
            held = what;
            if (isInTurn) {
                return;
            }
            session.host.queue(
                    new Wire.StrayMessage().run(number).site(Sites.here() + " (in a step or a foreign thread)"));
        }
        session.host.flush();
    }

    /** Holds the run for a mistake of the caller, who must throw the result. */
    Unwind refuse(String what) {
        String site = Sites.here();
        hold(site.isEmpty() ? what : what + ", at " + site);
        return scheduler.unwind();
    }

    /** Returns the result of a function, or holds the run if that throws. */
    <T> T require(String what, String name, Supplier<T> function) {
        try {
            return function.get();
        } catch (RuntimeException e) {
            throw refuse("a mistake in " + what + " \"" + name + "\" (" + e.getMessage() + ")");
        }
    }

    void check(String name, Type... types) {
        require("the types of", name, () -> {
            codec.check(types);
            return null;
        });
    }

    /** Checks the types of a step, and encodes its input. An older run may have caught the refusal of an exception. */
    Json stepInput(String name, Signature types, Object input) {
        if (!passesExceptions) {
            check(name, types.input(), types.output());
            return encodeCall(input, types.input());
        }
        require("the types of", name, () -> {
            codec.checkStep(types);
            return null;
        });
        return codec.encodeStepInput(input, types.input());
    }

    @SuppressWarnings("TypeParameterUnusedInFormals")
    <T> T decode(Json recorded, Type type, String name) {
        return require("the type for a recorded value of", name, () -> {
            T value = codec.decode(recorded, type);
            checkRename(name, () -> codec.likelyRename(recorded, type));
            String difference = codec.differenceOnRereading(value, recorded, type);
            if (difference != null) {
                throw new IllegalArgumentException(
                        "on replay, the value" + difference + "; give a missing field a constant default");
            }
            return value;
        });
    }

    Json encode(Object value, Type type, String name) {
        return require("a value of", name, () -> codec.encode(value, type));
    }

    /**
     * Encodes what the code passes to a step, a child or a signal. If a run below level 7 has refused that value, a
     * replay refuses it again, and a patch marks where that ends.
     */
    Json encodeCall(Object value, Type type) {
        if (acceptsEdits) {
            return codec.encode(value, type);
        }
        try {
            return codec.with(Codec.Rules.BELOW_LEVEL_7).encode(value, type);
        } catch (EncodeException refusal) {
            try {
                Json json = codec.encode(value, type);
                if (context.patched("fusee-values")) {
                    return json;
                }
            } catch (EncodeException stillRefused) {
                throw refusal; // The journal may have its text.
            }
            throw refusal;
        }
    }

    /** Holds the run after an Error in a task, or after any exception in a predicate. */
    void holdFor(Throwable error) {
        if (isDead) {
            return;
        }
        log(Level.ERROR, "the run is held for an error of its code", error);
        Wire.Failure failure = session.setup.failures().record(error);
        String site = " at " + Sites.of(error.getStackTrace());
        if (scheduler.current == scheduler.main.first) {
            failure.message += session.setup.failures().isDeliberate(error) ? "" : site;
            add(new Wire.FailCommand().error(failure).hold(true));
            isDead = true;
        } else {
            hold("the error " + failure.type + ": " + failure.message + site);
        }
    }

    void evict() {
        isDead = true;
        scheduler.evict();
    }

    /** Reports a diagnostic about the code of this turn, unless the code repeats recorded work. */
    void warn(String code, String text) {
        if (!turn.message.replaying) {
            report(code, text);
        }
    }

    /** Like {@link #warn}, for a mistake that is certain, and so holds the run by default. */
    void warnStrictly(String code, String text) {
        if (!turn.message.replaying) {
            add(new Wire.DiagnosticCommand().code(code).text(text).subject(text).strict(true));
        } else {
            warn(code, text);
        }
    }

    private void report(String code, String text) {
        if (!isAnswering() && !turn.event.type.equals("check")) {
            add(new Wire.DiagnosticCommand().code(code).text(text).subject(text));
        } else { // The answer to a query, a validator or a check has no room for it.
            session.setup.diagnostics().send(code, "run " + info.id() + ": " + text);
        }
    }

    /** Reports a likely rename, but only to a replay test, because an added and a removed field look the same. */
    void checkRename(String name, Supplier<String> rename) {
        String found = session.isReplayTest() ? rename.get() : null;
        if (found != null) {
            report("likely-rename", "a recorded value of \"" + name + "\" " + found);
        }
    }

    void log(Level level, String text, Throwable error) {
        session.setup.logger().log(level, "run " + info.id() + ": " + text, error);
    }
}
