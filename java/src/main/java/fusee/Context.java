package fusee;

import fusee.errors.RetriesExhaustedException;
import java.io.Serializable;
import java.lang.reflect.Type;
import java.time.Duration;
import java.time.Instant;
import java.time.OffsetDateTime;
import java.util.ArrayList;
import java.util.Collections;
import java.util.Iterator;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.TimeUnit;
import java.util.function.BooleanSupplier;
import java.util.function.Consumer;
import java.util.function.Function;
import java.util.function.IntSupplier;
import java.util.function.Predicate;
import java.util.function.Supplier;
import java.util.stream.IntStream;

/**
 * What workflow code acts through. All tasks and handlers of a run share one context.
 *
 * <p>After a restart, the engine replays a workflow against its journal. The code must therefore make the same calls each
 * time, and leave requests, files, clocks and threads to steps. If a step or a foreign thread uses the context for more
 * than {@link #info}, {@link #logger} and {@link #isReplaying}, the engine holds the run.
 *
 * <p>Each call that waits may throw a {@link CancelledException}. A negative time to wait counts as zero.
 */
public final class Context {
    /**
     * What identifies a run.
     *
     * @param ordinal the number of the run among those of its ID, from 1
     * @param headers those of the start
     * @param schedule present if a schedule has started the run
     */
    public record Info(
            String id,
            long ordinal,
            String workflow,
            String version,
            Map<String, String> headers,
            Optional<ScheduledStart> schedule) {}

    /**
     * The start of a run by a schedule.
     *
     * @param scheduledAt the time that the run is for, with the offset of the schedule's zone; a late run begins after it
     * @param isManual whether a trigger has started the run
     */
    public record ScheduledStart(String name, OffsetDateTime scheduledAt, boolean isManual) {}

    private final Execution execution;

    Context(Execution execution) {
        this.execution = execution;
    }

    /** Returns what identifies the run. */
    public Info info() {
        return execution.info;
    }

    /**
     * Calls a function outside the workflow, records its input and its outcome, and returns or throws a copy of that
     * outcome. A replay gives the same without calling the function.
     *
     * <p>A crash can interrupt the function, which then runs again. Pass {@link Step#key} to the service that it calls, so
     * that its effect happens once. The function runs on another thread, and must not change the workflow's objects.
     *
     * <pre>{@code
     * Retry retry = Retry.attempts(5).withInitial(Duration.ofSeconds(1)).withMax(Duration.ofMinutes(1));
     * StepOptions options = new StepOptions().withRetry(retry).withTimeout(Duration.ofSeconds(30));
     * String payment = ctx.step("charge", shop::charge, order.cents(), options);
     * }</pre>
     *
     * @throws RetriesExhaustedException if the last attempt of a {@link Retry} has failed; the cause is its exception
     */
    public <I, O> O step(String name, Step.Function<I, O> function, I input, StepOption... options) {
        return startStep(name, function, input, options).await();
    }

    /** Calls a step without an input. */
    public <O> O step(String name, Step.Supplier<O> function, StepOption... options) {
        return startStep(name, function, options).await();
    }

    /** Has a step worker run a step. */
    public <I, O> O step(RemoteStep<I, O> step, I input, StepOption... options) {
        return startStep(step, input, options).await();
    }

    /** Calls a step without a result. */
    public <I> void run(String name, Step.Consumer<I> function, I input, StepOption... options) {
        startVoidStep(name, function, input, options).await();
    }

    /** Calls a step without an input or a result. */
    public void run(String name, Step.Action function, StepOption... options) {
        startVoidStep(name, function, options).await();
    }

    /** Begins a step without waiting for it, so that several can run in parallel. */
    public <I, O> Task<O> startStep(String name, Step.Function<I, O> function, I input, StepOption... options) {
        return startLocal(name, function, function, input, options);
    }

    /** Begins a step that has no input. */
    public <O> Task<O> startStep(String name, Step.Supplier<O> function, StepOption... options) {
        return startLocal(name, function, none -> function.get(), null, options);
    }

    /** Begins a step on a step worker. */
    public <I, O> Task<O> startStep(RemoteStep<I, O> step, I input, StepOption... options) {
        execution.act();
        Wire.StepCommand command = stepCommand(step.name(), options);
        command.fields.putIfAbsent("pool", step.pool());
        withInput(command, execution.stepInput(step.name(), new Signature(step.input, step.output), input));
        return execution.begin(new Task<O>(execution, reader(step.output, step.name())), command, null);
    }

    /** Begins a step that has no result, as {@link #run} does, without waiting for it. */
    public <I> Task<Void> startVoidStep(String name, Step.Consumer<I> function, I input, StepOption... options) {
        return startLocal(name, function, Step.withoutResult(function), input, options);
    }

    /** Begins a step that has no input and no result. */
    public Task<Void> startVoidStep(String name, Step.Action function, StepOption... options) {
        return startLocal(name, function, Step.withoutResult(none -> function.run()), null, options);
    }

    private <I, O> Task<O> startLocal(
            String name, Serializable original, Step.Function<I, O> function, I input, StepOption[] options) {
        execution.act();
        Signature types = execution.require("the step", name, () -> Signature.of(original));
        Message command = withInput(stepCommand(name, options), execution.stepInput(name, types, input));
        if (command.fields.containsKey("pool")) {
            throw execution.refuse(
                    "a step \"" + name + "\" with a function and a pool (only a RemoteStep can run in a pool)");
        }
        return execution.begin(
                new Task<O>(execution, reader(types.output(), name)), command, Attempt.codeOf(types, function));
    }

    private static Message withInput(Wire.StepCommand command, Json input) {
        return command.input(input).readable(Json.hasOrdinaryNumbers(input));
    }

    private Wire.StepCommand stepCommand(String name, StepOption[] options) {
        var command = new Wire.StepCommand().name(Json.name(name));
        var limits = new ArrayList<Object>();
        for (StepOption option : options) {
            if (option instanceof StepOptions several) {
                command.putAll(several);
                limits.addAll((List<?>) several.fields.getOrDefault("limits", List.of()));
            } else if (option instanceof Limit) {
                limits.add(option);
            } else {
                command.retry(Objects.requireNonNull(option));
            }
        }
        return command.limits(limits.isEmpty() ? null : limits);
    }

    private <T> Function<Wire.Event, T> reader(Type type, String name) {
        return result -> execution.decode(result.value, type, name);
    }

    /**
     * Waits for a duration. The timer survives a restart.
     *
     * <pre>{@code
     * ctx.sleep(Duration.ofDays(14));
     * ctx.step("charge", shop::charge, order.cents());
     * }</pre>
     */
    public void sleep(Duration duration) {
        sleep("", duration);
    }

    /** Waits for a duration, under a name in the journal. */
    public void sleep(String name, Duration duration) {
        startSleep(name, duration).await();
    }

    /** Begins a timer without waiting for it. */
    public Task<Void> startSleep(String name, Duration duration) {
        return begin(
                new Wire.SleepCommand().name(name.isEmpty() ? null : name).duration(Objects.requireNonNull(duration)));
    }

    /** Waits until a time. */
    public void sleepUntil(String name, Instant time) {
        long micros = TimeUnit.MICROSECONDS.convert(Duration.ofSeconds(time.getEpochSecond(), time.getNano()));
        begin(new Wire.SleepCommand().name(name.isEmpty() ? null : name).until(micros))
                .await();
    }

    /** Waits until a predicate of the run's variables holds. The predicate must not change anything or read the time. */
    public void await(BooleanSupplier predicate) {
        execution.act();
        execution.scheduler.await(predicate, null);
    }

    /** Waits until a predicate holds, and returns false if the timeout passes first. */
    public boolean await(BooleanSupplier predicate, Duration timeout) {
        execution.act();
        return execution.scheduler.await(predicate, Objects.requireNonNull(timeout));
    }

    /** Waits for the next value of a signal. */
    public <T> T waitFor(Signal<T> signal) {
        return startWait(signal).await();
    }

    /** Waits for a signal. The result is empty only at the timeout. With zero, it takes a signal that is already there. */
    public <T> Optional<T> waitFor(Signal<T> signal, Duration timeout) {
        return startWait(signal, timeout).await();
    }

    /** Begins a wait. It takes a signal even if nothing asks for its result, so cancel one that you no longer want. */
    public <T> Task<T> startWait(Signal<T> signal) {
        return execution.inbox.startWait(signal, null, reader(signal.type, signal.name()));
    }

    /** Begins a wait with a timeout. */
    public <T> Task<Optional<T>> startWait(Signal<T> signal, Duration timeout) {
        Function<Wire.Event, T> reader = reader(signal.type, signal.name());
        return execution.inbox.startWait(
                signal,
                Objects.requireNonNull(timeout),
                result -> result.timedOut ? Optional.empty() : Optional.of(reader.apply(result)));
    }

    /**
     * Has a function called for each value of a signal, in a task of its own. It gets buffered signals once the caller
     * waits. If it throws, the SDK logs that, and the run goes on.
     */
    public <T> void onSignal(Signal<T> signal, Consumer<? super T> handler) {
        execution.act();
        execution.inbox.onSignal(signal, Objects.requireNonNull(handler));
    }

    /** Has a function answer a query. The function must not wait or change anything. */
    public <I, O> void onQuery(Query<I, O> query, Function<I, O> handler) {
        execution.act();
        execution.inbox.onQuery(query, handler);
    }

    /** Has a function answer a query that has no input. */
    public <O> void onQuery(Query<Void, O> query, Supplier<O> handler) {
        onQuery(query, none -> handler.get());
    }

    /** Has a function called for each update, in a task of its own. Its exception fails only the update. */
    public <I, O> void onUpdate(Update<I, O> update, Function<I, O> handler) {
        onUpdate(update, handler, null);
    }

    /**
     * Handles the updates that a validator accepts. The validator must not change anything. If it returns false or throws,
     * the update is rejected, and leaves no trace in the journal.
     */
    public <I, O> void onUpdate(Update<I, O> update, Function<I, O> handler, Predicate<I> validator) {
        execution.act();
        execution.inbox.onUpdate(update, handler, validator);
    }

    /**
     * Reports whether no handler of a signal or an update is running. It is a predicate for {@link #await}.
     *
     * <p>If a cancelled workflow awaits this without a timeout, the handlers first finish their steps and timers. Once only
     * a further message could wake the run, the SDK cancels them.
     */
    public boolean handlersDone() {
        execution.observe();
        return execution.inbox.areHandlersDone();
    }

    /**
     * Starts a task, which begins once the caller waits. The tasks of a run take turns, so they share objects without
     * locks. A cancellation of the caller reaches the task too.
     *
     * <p>A run waits only for the tasks that are in a {@link #shield} of their own, or clean up after a cancellation. So call
     * {@link Task#get} or {@link Task#cancel} on each.
     */
    public <T> Task<T> fork(Supplier<T> code) {
        execution.act();
        return execution.scheduler.fork(code);
    }

    /** Starts a task without a result. */
    public Task<Void> fork(Runnable code) {
        return fork(withoutResult(code));
    }

    /**
     * Waits for the earliest outcome of some tasks, and returns that task even if it has failed. The others go on, and the
     * code may ignore their failures.
     */
    public Task<?> first(Task<?>... tasks) {
        return first(List.of(tasks));
    }

    /** Waits for the earliest outcome in a list of tasks. */
    public <T extends Task<?>> T first(List<T> tasks) {
        return new Group<T>(execution, tasks).first();
    }

    /**
     * Waits for the earliest outcome of some tasks, cancels the others, and waits for the cleanup of the forked ones. It then
     * returns the winner, or throws its exception. A wait that has lost leaves its signal to the next wait.
     *
     * <p>A step or a child that has lost may still be running. To wait for its end, call {@link Task#outcome}.
     */
    public Task<?> race(Task<?>... tasks) {
        return race(List.of(tasks));
    }

    /** Lets a list of tasks race. */
    public <T extends Task<?>> T race(List<T> tasks) {
        return new Group<T>(execution, tasks).race();
    }

    /**
     * Returns the results of some tasks, in their order. At the first exception it cancels the others, waits for their
     * cleanup, and throws that exception. To let all of them finish whatever happens, call {@link Task#get} on each.
     */
    public <T> List<T> all(List<? extends Task<? extends T>> tasks) {
        List<Task<? extends T>> copy = List.copyOf(tasks);
        new Group<>(execution, copy).all();
        return copy.stream().<T>map(Task::await).toList();
    }

    /**
     * Calls a function for each item, in at most {@code limit} tasks at a time, and returns the results in the order of
     * the items. It treats an exception as {@link #all} does, and then begins no further item. If it throws, it gives no results,
     * so let the function collect those that you may need to undo.
     *
     * <pre>{@code
     * List<String> payments = ctx.map(List.of(990L, 250L), 8, cents -> ctx.step("charge", shop::charge, cents));
     * }</pre>
     */
    public <I, O> List<O> map(List<I> items, int limit, Function<? super I, ? extends O> function) {
        execution.act();
        if (limit < 1 && !items.isEmpty()) {
            throw execution.refuse("a map with the limit " + limit + ", which must be at least 1");
        }
        var inputs = new ArrayList<>(items);
        var results = new ArrayList<O>(Collections.nCopies(inputs.size(), null));
        int wanted = Math.min(limit, inputs.size());
        IntSupplier limits = inputs.size() > 1 ? execution.beginMap(wanted)::next : () -> wanted;
        var workers = new Runnable() {
            int next;
            int size = limits.getAsInt();

            void start(int count) {
                all(IntStream.range(0, count).mapToObj(i -> fork(this)).toList());
            }

            @Override
            public void run() {
                int more = 0;
                try {
                    while (next < inputs.size() && more == 0) {
                        int i = next++;
                        results.set(i, function.apply(inputs.get(i)));
                        if (isCancelled() && next < inputs.size()) {
                            throw execution.scheduler.current.takeCancellation();
                        }
                        more = next < inputs.size() ? limits.getAsInt() - size : 0;
                    }
                } finally {
                    next = more == 0 ? inputs.size() : next;
                }
                // After a deploy, this worker ends for a lower limit, or starts others for a higher one.
                size += Math.max(more, -1);
                if (more > 0) {
                    start(more + 1);
                }
            }
        };
        workers.start(workers.size);
        return results;
    }

    /**
     * Calls a function that no cancellation reaches, and gives its outcome. If the caller was cancelled meanwhile, its next
     * operation outside a shield throws the {@link CancelledException}.
     *
     * <pre>{@code
     * String payment = ctx.shield(() -> ctx.step("charge", shop::charge, order.cents()));
     * try {
     *     ctx.sleep(Duration.ofDays(7));
     * } catch (CancelledException e) {
     *     ctx.shield(() -> ctx.run("refund", shop::refund, payment));
     *     throw e;
     * }
     * }</pre>
     */
    public <T> T shield(Supplier<T> code) {
        execution.act();
        Scheduler.Fiber caller = execution.scheduler.current;
        Scheduler.Scope outer = caller.scope;
        caller.scope = new Scheduler.Scope(null);
        try {
            return code.get();
        } finally {
            caller.scope = outer;
        }
    }

    /** Shields a function without a result. */
    public void shield(Runnable code) {
        shield(withoutResult(code));
    }

    private static Supplier<Void> withoutResult(Runnable code) {
        return () -> {
            code.run();
            return null;
        };
    }

    /** Reports whether the calling task was ever cancelled. In a query or a predicate, it reports on the run. */
    public boolean isCancelled() {
        execution.observe();
        return Objects.requireNonNullElse(execution.scheduler.current, execution.scheduler.main.first).cancelled
                != null;
    }

    /** Throws the cancellation that the next operation would throw, if there is one. Use it between two shields. */
    public void throwPendingCancellation() {
        execution.act();
        if (execution.scheduler.current.mustStop()) {
            throw execution.scheduler.current.takeCancellation();
        }
    }

    /** Starts a workflow as a separate run, and waits for its result. */
    public <I, O> O child(Workflow<I, O> workflow, String id, I input, ChildOptions... options) {
        return startChild(workflow, id, input, options).await();
    }

    /** Starts a child without waiting for it. */
    public <I, O> Child<O> startChild(Workflow<I, O> workflow, String id, I input, ChildOptions... options) {
        execution.act();
        execution.check(workflow.name(), workflow.input, workflow.output);
        Json recorded = execution.encodeCall(input, workflow.input);
        Message merged = new Message().putAll(options);
        Child<O> child =
                beginChild(workflow, id, new Wire.ChildCommand().input(recorded).options(merged));
        child.isDetached = merged.fields.get("close_policy") == ClosePolicy.ABANDON;
        return child;
    }

    /** Returns a child that this run has cancelled, or that an earlier run has started before it continued as new. */
    public <O> Child<O> getChild(Workflow<?, O> workflow, String id) {
        execution.act();
        return beginChild(workflow, id, new Wire.ChildCommand().existing(true));
    }

    private <O> Child<O> beginChild(Workflow<?, O> workflow, String id, Wire.ChildCommand command) {
        command.workflow(workflow.name()).workflowId(Json.name(id));
        return execution.begin(new Child<O>(execution, reader(workflow.output, id)), command, null);
    }

    /** Sends a signal to the newest run of an ID. */
    public <T> void signal(String id, Signal<T> signal, T value) {
        begin(new Wire.SendCommand()
                        .workflowId(Json.name(id))
                        .name(signal.name())
                        .value(signal.encode(execution, value)))
                .await();
    }

    /** Asks the newest run of another ID to stop. */
    public void cancelRun(String id, String reason) {
        begin(new Wire.CancelRunCommand().workflowId(Json.name(id)).reason(reason))
                .await();
    }

    /** Runs {@code handOut} as a step, and waits until someone passes its token to {@link Client#complete} or {@link Client#fail}. */
    public <T> T awaitCompletion(
            String name, Class<T> type, Step.Consumer<Completion> handOut, CompletionOptions... options) {
        return startCompletion(name, type, handOut, options).await();
    }

    /** Hands out a completion token without waiting for its value. */
    public <T> Task<T> startCompletion(
            String name, Class<T> type, Step.Consumer<Completion> handOut, CompletionOptions... options) {
        execution.act();
        if (type.getTypeParameters().length > 0) {
            throw execution.refuse(
                    "a completion of the generic type " + type.getSimpleName() + "; put the value into a record");
        }
        execution.check(name, type);
        Message command = new Wire.CompletionCommand().name(Json.name(name)).putAll(options);
        return execution.begin(new Task<T>(execution, reader(type, name)), command, (codec, input) -> {
            handOut.accept(input.as(Completion.class));
            return null;
        });
    }

    /**
     * Ends this run, and begins the next with an empty journal. It never returns: it throws an {@link Error}, after which
     * the workflow's function may begin no operation. A run that was cancelled ends as cancelled instead.
     *
     * <p>The run is held if a fork or a handler calls this, or if the workflow is not the run's own. Let a fork return the next
     * input instead, and hand over to another workflow with {@link #child}.
     *
     * <p>Running handlers can no longer change the input, so first call {@link #deferUpdates} and wait for
     * {@link #handlersDone}.
     */
    public <I, O> O continueAsNew(Workflow<I, O> workflow, I input) {
        return continueAsNew(workflow, input, null);
    }

    /** Continues as a new run of a given version. */
    public <I, O> O continueAsNew(Workflow<I, O> workflow, I input, String version) {
        execution.act();
        if (!workflow.name().equals(info().workflow())) {
            throw execution.refuse("a call of continueAsNew for the workflow \"" + workflow.name()
                    + "\", but a run can continue only as its own;"
                    + " to hand over, write `return ctx.child(OTHER, ctx.info().id() + \"-next\", input)`");
        }
        if (execution.scheduler.current != execution.scheduler.main.first) {
            throw execution.refuse(
                    "a call of continueAsNew outside the function of the workflow, in a fork or a handler, which cannot end the run;"
                            + " let it return the next input, and write `return ctx.continueAsNew(FLOW, task.get())` in the workflow's own function");
        }
        execution.refuseAfterContinue();
        if (!handlersDone()) {
            execution.warn(
                    "handlers-at-continue",
                    "handlers still run at continueAsNew, and the next input lacks what they change; first call"
                            + " ctx.deferUpdates() and ctx.await(ctx::handlersDone)");
        }
        Json recorded = execution.encode(input, workflow.input, workflow.name());
        execution.next =
                new Wire.ContinueCommand().input(recorded).version(version).site(Sites.here());
        deferUpdates();
        throw new Execution.Unwind("the run continues as new; do not catch this error");
    }

    /** Reports whether the journal is so large that the run should continue as new. */
    public boolean shouldContinueAsNew() {
        execution.observe();
        return execution.turn.message.shouldContinue;
    }

    /** Leaves further updates to the next run, ahead of {@link #continueAsNew}. */
    public void deferUpdates() {
        give(new Wire.DeferUpdatesCommand());
    }

    /** Returns the time, and the same time on replay. */
    public Instant now() {
        execution.observe();
        long micros = execution.turn.message.now;
        if (!execution.isAnswering()) {
            micros = draw(execution.recordedNow, () -> execution.turn.message.now);
            give(new Wire.NowCommand().value(micros));
        }
        return Json.instantOf(micros);
    }

    /** Returns a number in [0, 1), and the same number on replay. It is not for secrets. */
    public double random() {
        double value = draw(
                execution.recordedRandom,
                () -> (double) ThreadLocalRandom.current().nextLong(1L << 53) * 0x1p-53);
        give(new Wire.RandomCommand().value(value));
        return value;
    }

    /** Returns a random UUID, and the same one on replay. */
    public UUID uuid() {
        String value = draw(execution.recordedUuid, () -> UUID.randomUUID().toString());
        give(new Wire.UuidCommand().value(value));
        return UUID.fromString(value);
    }

    private <T> T draw(Iterator<T> recorded, Supplier<T> fresh) {
        execution.act();
        return recorded.hasNext() ? recorded.next() : fresh.get();
    }

    /**
     * Returns false for a run that passed this place before the patch existed, and otherwise true.
     *
     * <pre>{@code
     * if (ctx.patched("fee")) {
     *     ctx.step("fee", shop::charge, 250L);
     * }
     * }</pre>
     */
    public boolean patched(String id) {
        return patch(id, false);
    }

    /** Takes the place of {@link #patched} once no open run needs the old branch. */
    public void patchRetired(String id) {
        patch(id, true);
    }

    private boolean patch(String id, boolean isRetired) {
        execution.act();
        List<String> patches = execution.turn.message.patches;
        boolean value = patches == null || patches.contains(id);
        var command = new Wire.PatchedCommand().name(Json.name(id)).value(value).retired(isRetired);
        if (!value) {
            execution.oldBranches.add(id);
        } else if (execution.oldBranches.remove(id)) {
            command.site(Sites.here()); // The host compares it with that of the first answer.
        }
        give(command);
        return value;
    }

    /** Sets search attributes: strings, numbers, booleans, {@link Instant}s or lists of strings. Null removes one. */
    public void setSearch(Map<String, ?> attributes) {
        execution.act();
        Map<String, Json> changes = execution.require("the call", "setSearch", () -> Options.search(attributes));
        give(new Wire.SearchCommand().attributes(changes));
        execution.search.change(changes);
    }

    /**
     * Returns a search attribute of the run. A replay reads the same value.
     *
     * <p>The value is a {@link String}, a {@link Long}, a {@link Double}, a {@link Boolean}, an {@link Instant} or a
     * {@link List} of strings. {@link Number} takes both kinds of number. With another type, the engine holds the run.
     */
    public <T> Optional<T> getSearch(String name, Class<T> type) {
        execution.observe();
        return execution.require("the type of the search attribute", name, () -> execution.search.get(name, type));
    }

    /** Sets the text that {@link Run#describe} and the web UI show for the run. */
    public void setStatus(String text) {
        give(new Wire.StatusCommand().text(Objects.requireNonNull(text)));
    }

    /** Adds an item to a stream. A replay does not repeat it. */
    public <T> void write(RunStream<T> stream, T item) {
        execution.act();
        give(new Wire.WriteCommand().stream(stream.name()).value(execution.encode(item, stream.type, stream.name())));
    }

    /** Returns a logger that names the run, and is quiet while the code {@linkplain #isReplaying replays}. */
    public System.Logger logger() {
        return new GuardedLogger(execution.session.setup.logger(), "run " + info().id() + ": ", this::isReplaying);
    }

    /** Reports whether the code repeats recorded work, or unwinds after an eviction. Use it only for logs and metrics. */
    public boolean isReplaying() {
        return Execution.CURRENT.get() == execution && (execution.isDead || execution.turn.message.replaying);
    }

    private void give(Message command) {
        execution.act();
        execution.give(command);
    }

    private Task<Void> begin(Message command) {
        execution.act();
        return execution.begin(command);
    }
}
