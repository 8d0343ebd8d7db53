package fusee;

import fusee.errors.DecodeException;
import java.lang.reflect.Type;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.PriorityQueue;
import java.util.function.Consumer;
import java.util.function.Function;
import java.util.function.Predicate;
import java.util.function.UnaryOperator;
import java.util.stream.Stream;

/** A run's handlers and waits for signals, queries and updates. */
final class Inbox {
    /** The running calls of handlers, oldest first. */
    final Map<Long, Scheduler.Root> handlers = new LinkedHashMap<>();

    /** The signals that the code has not got, each with the wait that has taken it. */
    final Map<Wire.Event, Task<?>> unread = new LinkedHashMap<>();

    /** It lets the scheduler find out whether a predicate waits for the handlers. */
    boolean wasAskedAboutHandlers;

    private final Execution execution;
    private final Map<String, UnaryOperator<Json>> readers = new HashMap<>(); // By the event's type and name.
    private final List<Type> schemas = new ArrayList<>();
    private final Map<String, PriorityQueue<Wire.Event>> givenBack = new HashMap<>();
    private final List<Task<?>> handlersOfGivenBack = new ArrayList<>();

    Inbox(Execution execution) {
        this.execution = execution;
    }

    /** Returns the number under which the host asks whether a signal has its type. One that has not stays unread. */
    private Integer schemaOf(Signal<?> signal) {
        if (Codec.takesAnything(signal.type)) {
            return null;
        }
        execution.check(signal.name(), signal.type);
        if (!schemas.contains(signal.type)) {
            schemas.add(signal.type);
        }
        return schemas.indexOf(signal.type) + 1;
    }

    <T> Task<T> startWait(Signal<?> signal, Duration timeout, Function<Wire.Event, T> reader) {
        execution.act();
        var task = new Task<>(execution, reader);
        task.signal = signal.name();
        task.needsSignal = timeout == null;
        if (hasGivenBack(signal.name())) {
            take(task, givenBack.get(signal.name()).remove());
            return task;
        }
        return execution.begin(
                task,
                new Wire.WaitCommand().name(signal.name()).timeout(timeout).put("schema", schemaOf(signal)),
                null);
    }

    private boolean hasGivenBack(String name) {
        return givenBack.containsKey(name)
                && !givenBack.get(name).isEmpty()
                && execution.next == null
                && !execution.scheduler.current.mustStop();
    }

    void deliver(Task<?> wait, Wire.Event signal) {
        if (execution.next != null && wait.root == execution.scheduler.main) {
            execution.operations.remove(wait.id);
            execution.add(new Wire.UnreadCommand().number(signal.number));
            return;
        }
        if (wait.watchers.isEmpty() && waitsFor(wait.signal).anyMatch(other -> !other.watchers.isEmpty())) {
            String text = "an earlier wait has taken the signal \"" + wait.signal
                    + "\" that the code awaits; cancel that wait, or use race instead of first";
            if (wait.hasRaced) {
                execution.warnStrictly("second-wait", text);
            } else {
                execution.warn("second-wait", text);
            }
        }
        take(wait, signal);
    }

    private void take(Task<?> wait, Wire.Event signal) {
        unread.put(signal, wait);
        wait.settle(signal);
        wait.rank = execution.ranksRaces ? signal.number - 1 : 0;
    }

    private Stream<Task<?>> waitsFor(String name) {
        return execution.operations.values().stream().filter(task -> name.equals(task.signal));
    }

    /** Leaves a signal that the code has not read to the oldest pending wait, or else to the next wait or handler. */
    void giveBack(String name, Wire.Event signal) {
        Task<?> pending = execution.next == null ? waitsFor(name).findFirst().orElse(null) : null;
        if (pending == null) {
            givenBack
                    .computeIfAbsent(name, key -> new PriorityQueue<>(Comparator.comparingLong(event -> event.number)))
                    .add(signal);
            handleGivenBack(name);
        } else {
            execution.add(new Wire.CancelCommand().id(pending.id));
            take(pending, signal);
        }
    }

    /** The host has delivered these signals to a wait, and will not call their handler. */
    private void handleGivenBack(String name) {
        UnaryOperator<Json> handler = readers.get("signal " + name);
        while (handler != null && hasGivenBack(name)) {
            Wire.Event signal = givenBack.get(name).remove();
            handlersOfGivenBack.add(execution.scheduler.fork(() ->
                    execution.next == null && unread.remove(signal) != null ? handler.apply(signal.value) : null));
        }
    }

    void leave(boolean continues) {
        if (continues) {
            unread.keySet().forEach(signal -> execution.add(new Wire.UnreadCommand().number(signal.number)));
            return;
        }
        // The code knows of a wait that it has cancelled, or whose isDone it has called.
        long count = unread.values().stream()
                .filter(wait -> wait.hasUnreadSignal() && !wait.isPolled)
                .count();
        if (count > 0) {
            execution.warn(
                    execution.scheduler.main.end instanceof Wire.ReturnCommand ? "forgotten-wait" : "unread-signals",
                    "the workflow ends without having read " + count + " signals that its waits have taken");
        }
    }

    <T> void onSignal(Signal<T> signal, Consumer<? super T> handler) {
        execution.give(new Wire.OnSignalCommand().name(signal.name()).put("schema", schemaOf(signal)));
        readers.put("signal " + signal.name(), value -> {
            handler.accept(execution.<T>decode(value, signal.type, signal.name()));
            return null;
        });
        handleGivenBack(signal.name());
    }

    <I, O> void onQuery(Query<I, O> query, Function<I, O> handler) {
        Codec codec = execution.codec;
        execution.check(query.name(), query.input, query.output);
        execution.give(new Wire.OnQueryCommand().name(query.name()));
        readers.put(
                "query " + query.name(),
                value -> codec.encode(handler.apply(codec.<I>decode(value, query.input)), query.output));
    }

    <I, O> void onUpdate(Update<I, O> update, Function<I, O> handler, Predicate<I> validator) {
        String name = update.name();
        execution.check(name, update.input, update.output);
        execution.give(new Wire.OnUpdateCommand()
                .name(name)
                .validates(validator != null || !Codec.takesAnything(update.input)));
        readers.put(
                "update " + name,
                value -> execution.encode(
                        handler.apply(execution.<I>decode(value, update.input, name)), update.output, name));
        readers.put("validate " + name, value -> {
            I input = execution.codec.decode(value, update.input);
            if (validator != null && !validator.test(input)) {
                throw new IllegalArgumentException("the validator has returned false");
            }
            return null;
        });
    }

    /** Answers an event whose code only reads. */
    Message answer(Wire.Event event) {
        try {
            return new Wire.AnswerCommand().value(event.type.equals("check") ? check(event) : read(event));
        } catch (Throwable e) {
            return new Wire.AnswerCommand()
                    .error(execution.session.setup.failures().record(e));
        }
    }

    private Json check(Wire.Event event) {
        if (execution.number == 0) {
            return execution.session.turns.workflows.get((int) event.schema).check(execution.codec, event.value);
        }
        if (event.step != 0) {
            Attempt.Call call = execution.steps.get(event.step);
            if (call != null) {
                call.code().check(execution.codec, event.value);
            }
            return null;
        }
        Type type = schemas.get((int) event.schema - 1);
        if (execution.codec.decode(event.value, type) == null) {
            throw new DecodeException("the signal needs a value that is not null", null);
        }
        // A signal that an earlier wait has passed over as a likely rename must not satisfy a later one.
        String rename = event.passedOver ? execution.codec.likelyRename(event.value, type) : null;
        if (rename != null) {
            throw new DecodeException("cannot read the value as " + type.getTypeName() + ": it " + rename, null);
        }
        return null;
    }

    private Json read(Wire.Event event) {
        return readers.get(event.type + " " + event.name).apply(event.value);
    }

    void callHandler(Wire.Event event) {
        var end = new Wire.HandledCommand().handler(event.handler);
        if (event.type.equals("signal") && execution.next != null) { // The next run's input would lack its effect.
            execution.add(new Wire.UnreadCommand().number(event.number));
            execution.add(end);
            return;
        }
        Scheduler.Root root = execution.scheduler.spawnRoot(() -> {
            try {
                return end.value(read(event));
            } catch (Exception e) {
                Wire.Failure failure = execution.isDead ? null : execution.failureOf(e);
                boolean isSignal = event.type.equals("signal");
                if (failure != null && !isSignal && execution.scheduler.current.root.fibers.size() > 1) {
                    execution.warn(
                            "forks-of-failed-update",
                            "the update \"" + event.name
                                    + "\" has failed, but tasks that it has forked go on; cancel them, or use all");
                }
                return end.error(failure).cancelled(failure == null);
            }
        });
        root.event = event;
        handlers.put(event.handler, root);
    }

    /** Cancels a handler together with the others of its kind, as Python does. */
    void cancelHandlers(Wire.Event event) {
        Scheduler.Root named = handlers.get(event.handler);
        if (named != null && !named.isCancelled) {
            handlers.values().stream()
                    .filter(root -> root.event.type.equals(named.event.type) && !root.isCancelled)
                    .forEach(root -> root.cancel(event.reason));
        }
    }

    boolean areHandlersDone() {
        wasAskedAboutHandlers = true;
        return handlers.isEmpty() && !handlesGivenBack();
    }

    boolean handlesGivenBack() {
        handlersOfGivenBack.removeIf(Task::hasOutcome);
        return !handlersOfGivenBack.isEmpty();
    }
}
