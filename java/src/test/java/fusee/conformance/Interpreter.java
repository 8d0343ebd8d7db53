package fusee.conformance;

import static fusee.conformance.Fields.json;

import fusee.ApplicationException;
import fusee.CancelledException;
import fusee.Child;
import fusee.ChildOptions;
import fusee.CompletionOptions;
import fusee.Context;
import fusee.FuseeException;
import fusee.Limit;
import fusee.Query;
import fusee.RemoteStep;
import fusee.Step;
import fusee.StepOptions;
import fusee.Task;
import fusee.Update;
import fusee.Workflow;
import fusee.errors.RetriesExhaustedException;
import fusee.errors.WorkflowFailedException;
import java.lang.System.Logger.Level;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.BooleanSupplier;
import java.util.function.Supplier;
import tools.jackson.databind.JsonNode;
import tools.jackson.databind.node.NullNode;

/** Executes the instructions of a workflow, or of one call of a handler. */
final class Interpreter {
    static final class Bug extends Error {
        Bug() {
            super("a bug");
        }
    }

    private record Waiter(int branch, int rank, BooleanSupplier isReady) {}

    /** What the workflow and its handlers share. */
    private static final class State {
        final List<JsonNode> seen = new ArrayList<>();
        final Map<String, Task<?>> handles = new HashMap<>();
        final List<Waiter> waiting = new ArrayList<>();
        int branches;
        Supplier<JsonNode> end = () -> json(seen);
    }

    private final Context ctx;
    private final State state;
    private final int branch;
    private final JsonNode input;

    private Interpreter(Context ctx, State state, JsonNode input) {
        this.ctx = ctx;
        this.state = state;
        this.branch = state.branches++;
        this.input = input;
    }

    static JsonNode run(Context ctx, Fields program, JsonNode input) {
        var state = new State();
        new Interpreter(ctx, state, input).execute(program);
        return state.end.get();
    }

    static String rootOf(Context ctx) {
        return ctx.info().id().split("-", 2)[0];
    }

    static String namesOf(Throwable error) {
        if (!(error instanceof FuseeException own)) {
            return error instanceof CancelledException
                    ? "CancelledError"
                    : error.getClass().getSimpleName();
        }
        boolean wraps = own instanceof RetriesExhaustedException || own instanceof WorkflowFailedException;
        return own.type() + (wraps && own.getCause() != null ? " < " + namesOf(own.getCause()) : "");
    }

    private JsonNode execute(Fields program) {
        JsonNode last = NullNode.instance;
        for (Fields it : program.items()) {
            takeTurn(it, () -> true);
            Object result = evaluate(it);
            if (result != null) {
                last = json(result);
                state.seen.add(last);
            }
        }
        return last;
    }

    /** Waits until the code is at rest, and no instruction of a lower rank is ready. */
    private void takeTurn(Fields it, BooleanSupplier isReady) {
        if (!it.has("rank")) {
            return;
        }
        var own = new Waiter(branch, it.number("rank"), isReady);
        var calls = new AtomicInteger();
        state.waiting.add(own);
        state.waiting.sort(Comparator.comparingInt(Waiter::branch).thenComparingInt(Waiter::rank));
        try {
            ctx.await(() -> calls.incrementAndGet() > 1
                    && state.waiting.stream()
                            .filter(one -> one.isReady.getAsBoolean())
                            .limit(1)
                            .anyMatch(own::equals));
        } finally {
            state.waiting.remove(own);
        }
    }

    private JsonNode value(Fields it, String name) {
        return switch (it.text(name)) {
            case "$seen" -> json(state.seen);
            case "$count" -> json(state.seen.size());
            case "$input" -> input;
            default -> it.get(name);
        };
    }

    private String id(Fields it) {
        return it.text("id").replace("@", rootOf(ctx));
    }

    /** Returns the result of an instruction, or null if it has none. */
    private Object evaluate(Fields it) {
        return switch (it.text("do")) {
            case "step", "sleep", "wait", "completion", "child" -> {
                if (it.has("until_ms")) {
                    ctx.sleepUntil(it.text("name"), it.time("until_ms"));
                    yield NullNode.instance;
                }
                if (!it.has("as")) {
                    yield resultOf(begin(it));
                }
                state.handles.put(it.text("as"), begin(it));
                yield null;
            }
            case "offer" -> {
                Task<Void> deadline = ctx.startSleep("", it.duration("duration"));
                execute(it.at("body"));
                Task<?> wait = ctx.startWait(Main.signal(it));
                yield ctx.race(deadline, wait).equals(wait) ? resultOf(wait) : "expired";
            }
            case "await" -> resultOf(state.handles.get(it.text("handle")));
            case "outcome" -> json(state.handles.get(it.text("handle")).outcome());
            case "condition" -> {
                int size = state.seen.size() + it.number("more");
                if (it.has("timeout")) {
                    yield ctx.await(() -> state.seen.size() >= size, it.duration("timeout"));
                }
                ctx.await(() -> state.seen.size() >= size);
                yield true;
            }
            case "decode", "encode" -> Converter.ALL.get(it.text("type")).execute(ctx, it);
            case "now" -> "<" + ctx.now().toEpochMilli() + ">";
            case "random" -> "<" + (long) (ctx.random() * 0x1p53) + ">";
            case "uuid" -> "<" + ctx.uuid() + ">";
            case "info" ->
                List.of(ctx.info().id(), ctx.info().ordinal(), ctx.info().headers(), ctx.shouldContinueAsNew());
            case "note" -> value(it, "value");
            case "all", "race", "any" -> combine(it, fork(it));
            case "all_settled" -> settle(fork(it));
            default -> {
                perform(it);
                yield Set.of("started", "send", "cancel_run").contains(it.text("do")) ? NullNode.instance : null;
            }
        };
    }

    private static Object resultOf(Task<?> task) {
        try {
            return task.get() instanceof Optional<?> signal
                    ? signal.map(Object.class::cast).orElse("timed out")
                    : json(task.get());
        } finally {
            task.cancel(); // In Python, the cancellation of a task reaches what it awaits.
        }
    }

    private void perform(Fields it) {
        String name = it.text("name");
        var child = (Child<?>) state.handles.get(it.text("child"));
        switch (it.text("do")) {
            case "cancel" -> state.handles.get(it.text("handle")).cancel();
            case "started" -> child.awaitStart();
            case "send" -> {
                if (child == null) {
                    ctx.signal(id(it), Main.signal(it), value(it, "value"));
                } else {
                    child.signal(Main.signal(it), value(it, "value"));
                }
            }
            case "cancel_run" -> ctx.cancelRun(id(it), it.text("reason"));
            case "search" -> ctx.setSearch(it.map("attributes"));
            case "write" -> ctx.write(Steps.OUT, value(it, "value"));
            case "status" -> ctx.setStatus(it.text("text"));
            case "log" -> ctx.logger().log(Level.DEBUG, it.text("text"));
            case "patch_retired" -> ctx.patchRetired(name);
            case "defer_updates" -> ctx.deferUpdates();
            case "on_signal" -> ctx.onSignal(Main.signal(it), value -> handle(it, value));
            case "on_query" ->
                ctx.onQuery(Query.of(name, JsonNode.class, JsonNode.class), value -> {
                    require(!value.asString("").equals("bad"), "a bad query");
                    return json(List.of(value, state.seen));
                });
            case "on_update" ->
                ctx.onUpdate(
                        Update.of(name, JsonNode.class, JsonNode.class),
                        value -> handle(it, value),
                        value -> require(!value.equals(it.node().get("rejects")), "a bad update"));
            case "raise" -> {
                require(it.is("holds"), it.text("message"));
                throw new Bug();
            }
            case "return" -> state.end = () -> value(it, "value");
            case "continue" ->
                state.end = () -> ctx.continueAsNew(
                        Main.workflow(ctx.info().workflow()),
                        value(it, "input"),
                        it.get("version").stringValue(null));
            case "if_input" -> execute(it.at(input.equals(it.get("equals")) ? "then" : "else"));
            case "patched" -> execute(it.at(ctx.patched(name) ? "then" : "else"));
            case "try" -> attempt(it);
            case "shield" -> {
                try (Cleanup raisesCancellation =
                        ctx::throwPendingCancellation) { // An error of the body suppresses it.
                    ctx.shield(() -> execute(it.at("body")));
                }
            }
            case "group" -> group(it);
            default -> throw new AssertionError("there is no instruction " + it.text("do"));
        }
    }

    private interface Cleanup extends AutoCloseable {
        @Override
        void close();
    }

    private static boolean require(boolean holds, String message) {
        if (!holds) {
            throw new ApplicationException("Doomed", message);
        }
        return true;
    }

    private JsonNode handle(Fields it, JsonNode value) {
        if (!it.is("is_silent")) {
            state.seen.add(value);
        }
        return new Interpreter(ctx, state, value).execute(it.at("body"));
    }

    private Task<?> begin(Fields it) {
        return switch (it.text("do")) {
            case "sleep" -> ctx.startSleep(it.text("name"), it.duration("duration"));
            case "wait" ->
                it.has("timeout")
                        ? ctx.startWait(Main.signal(it), it.duration("timeout"))
                        : ctx.startWait(Main.signal(it));
            case "completion" ->
                ctx.startCompletion(
                        it.text("name"),
                        JsonNode.class,
                        token -> Steps.handOut(it, token),
                        it.at("options").applyTo(new CompletionOptions()));
            default -> it.has("input") ? begin(it, JsonNode.class, value(it, "input")) : begin(it, Void.class, null);
        };
    }

    private <I> Task<JsonNode> begin(Fields it, Class<I> type, I value) {
        Fields given = it.at("options");
        if (it.text("do").equals("child")) {
            return ctx.startChild(
                    Workflow.of(it.text("workflow"), type, JsonNode.class),
                    id(it),
                    value,
                    given.applyTo(new ChildOptions().withVersion("1")));
        }
        StepOptions options = given.applyTo(new StepOptions(), "pool", "limits")
                .withLimits(given.at("limits").items().stream()
                        .map(limit -> limit.applyTo(Limit.of(limit.text("name"), limit.number("size")), "name", "size")
                                .withKey(ctx.info().id()))
                        .toList());
        if (given.has("pool")) {
            return ctx.startStep(
                    RemoteStep.of(given.text("pool"), it.text("name"), type, JsonNode.class), value, options);
        }
        return value instanceof JsonNode node
                ? ctx.startStep(
                        it.text("name"),
                        Step.typed(JsonNode.class, JsonNode.class, recorded -> Steps.run(it, recorded)),
                        node,
                        options)
                : ctx.startStep(
                        it.text("name"),
                        Step.typed(Void.class, JsonNode.class, none -> Steps.run(it, null)),
                        null,
                        options);
    }

    private void attempt(Fields it) {
        boolean swallowsErrors = it.text("swallows").equals("errors");
        try {
            execute(it.at("body"));
        } catch (RuntimeException e) {
            if (swallowsErrors && e instanceof CancelledException) {
                throw e;
            }
            takeTurn(it, () -> true);
            state.seen.add(json(namesOf(e)));
            execute(it.at("cleanup"));
            if (!swallowsErrors && !it.is("swallows")) {
                throw e;
            }
        }
    }

    private List<Task<JsonNode>> fork(Fields it) {
        return it.at("parts").items().stream()
                .map(part -> ctx.fork(() -> execute(part)))
                .toList();
    }

    private static RuntimeException errorOf(Runnable code) {
        try {
            code.run();
            return null;
        } catch (RuntimeException e) {
            return e;
        }
    }

    private Object combine(Fields it, List<Task<JsonNode>> parts) {
        String kind = it.text("do");
        for (var left = new ArrayList<>(parts); !left.isEmpty(); ) {
            Task<JsonNode> first = it.is("cancels") ? ctx.race(left) : ctx.first(left);
            if (kind.equals("race") || kind.equals("all") == (errorOf(first::get) != null)) {
                return first.get();
            }
            left.remove(first);
        }
        if (kind.equals("any")) {
            throw new ApplicationException("AggregateError", "All promises were rejected");
        }
        return ctx.all(parts);
    }

    /** Throws a cancellation once all parts have ended, as Python's gather does. */
    private Object settle(List<Task<JsonNode>> parts) {
        RuntimeException cancelled = errorOf(() -> parts.forEach(ctx::first));
        var results = new ArrayList<Object>();
        for (Task<JsonNode> part : parts) {
            RuntimeException error = errorOf(part::get);
            results.add(error == null ? part.get() : namesOf(error));
        }
        if (cancelled != null) {
            throw cancelled;
        }
        return results;
    }

    private void group(Fields it) {
        var failures = new TreeMap<Integer, RuntimeException>(); // By part; the group's cancellation has -1.
        var parts = new ArrayList<Task<Void>>();
        for (Fields program : it.at("parts").items()) {
            int index = parts.size();
            parts.add(ctx.fork(() -> {
                RuntimeException error = errorOf(() -> execute(program));
                if (error != null && !(error instanceof CancelledException)) {
                    failures.put(index, error);
                }
            }));
        }
        BooleanSupplier haveEnded = () -> parts.stream().allMatch(Task::isDone);
        try {
            takeTurn(
                    it,
                    () -> haveEnded.getAsBoolean()
                            || (it.text("until").equals("first")
                                    && parts.stream().anyMatch(Task::isDone))
                            || (it.text("until").equals("error") && !failures.isEmpty()));
            parts.forEach(Task::cancel);
        } catch (CancelledException e) { // The SDK has cancelled the parts too.
            failures.put(-1, e);
        }
        while (!haveEnded.getAsBoolean()) {
            Optional.ofNullable(errorOf(() -> takeTurn(it, haveEnded))).ifPresent(e -> failures.put(-1, e));
        }
        if (!failures.isEmpty()) {
            throw failures.firstEntry().getValue();
        }
    }
}
