package fusee;

import fusee.errors.EngineException;
import fusee.errors.InputDiffersException;
import fusee.errors.TimedOutException;
import fusee.errors.UpdateFailedException;
import fusee.errors.UpdateRejectedException;
import fusee.errors.WorkflowException;
import fusee.errors.WorkflowFailedException;
import fusee.report.JournalEntry;
import fusee.report.ResetResult;
import fusee.report.RunInfo;
import fusee.report.RunTree;
import java.lang.reflect.Type;
import java.time.Duration;
import java.util.List;
import java.util.stream.Stream;

/**
 * The handle of a run, for callers outside workflow code.
 *
 * <p>The handle of a start names one run. Results and messages follow it through continue-as-new, but {@link #describe},
 * {@link #journal}, {@link #retry}, {@link #reset} and {@link #delete} do not. {@link Client#get} reaches the newest run.
 *
 * <pre>{@code
 * try {
 *     System.out.println(client.get(CHECKOUT, "order-7").result(Duration.ofSeconds(2)));
 * } catch (TimedOutException e) {
 *     System.out.println("in progress");
 * }
 * }</pre>
 *
 * @param <O> the type of its result
 */
public final class Run<O> {
    private static final Duration LOOK_MAX = Duration.ofSeconds(1);

    private final Client client;
    private final Codec codec;
    private final Type output;
    private final String id;
    private final long ordinal;
    private boolean started;
    private boolean inputDiffers;

    Run(Client client, Type output, String id, long ordinal) {
        this.client = client;
        this.codec = client.setup.codec();
        this.output = output;
        this.id = Json.name(id);
        this.ordinal = ordinal;
    }

    Run(Client client, Type output, Answer start) {
        this(client, output, start.id, start.ordinal);
        started = start.started;
        inputDiffers = start.inputDiffers;
    }

    /** Returns the workflow ID. */
    public String id() {
        return id;
    }

    /** Returns the number of the run among those of its ID. With 0, each call goes to the newest. */
    public long ordinal() {
        return ordinal;
    }

    /** Returns a handle of another run of this ID. */
    public Run<O> withOrdinal(long ordinal) {
        return new Run<>(client, output, id, ordinal);
    }

    /** Reports whether the start has created this run, and not found it. */
    public boolean started() {
        return started;
    }

    /** Reports whether the start has found a run with another input. */
    public boolean inputDiffers() {
        return inputDiffers;
    }

    /**
     * Waits for the end of the run, and returns its result. A run that is held has not ended.
     *
     * @throws WorkflowFailedException if the workflow has thrown; the cause is a copy of its exception
     * @throws WorkflowException if the run was cancelled or terminated, has timed out, or does not exist
     */
    public O result() {
        return result(client.timeout);
    }

    /**
     * Waits for the result for a limited time. It gives the engine up to a second to say whether the run has ended.
     *
     * @throws TimedOutException if no answer has come by then; the run goes on
     */
    public O result(Duration timeout) {
        Request request = request("GET", "result").waiting().deadline(Deadline.after(timeout));
        request.direct = new Wire.ResultMessage().workflowId(id).put("ordinal", ordinalOrNull());
        // A short wait could end before the answer about a run that has long ended.
        Answer answer = timeout.compareTo(LOOK_MAX) < 0
                ? client.call(request("GET", "result").query("wait", "0s").deadline(Deadline.after(LOOK_MAX)))
                : client.call(request);
        while ("running".equals(answer.status)) {
            answer = client.call(request);
        }
        if ("completed".equals(answer.status)) {
            return codec.decode(answer.result, output);
        }
        Wire.Failure failure = answer.failure == null ? answer.error : answer.failure;
        if (failure == null) {
            throw new EngineException(
                    "the answer about run " + id + " has the status " + answer.status + " and no error", null);
        }
        if ("failed".equals(answer.status)) {
            throw new WorkflowFailedException(
                    "run " + id + " failed with " + failure.type + ": " + failure.message,
                    client.setup.failures().copyOf(failure));
        }
        failure.message = "run " + id + " has the status " + answer.status
                + (failure.message.isEmpty() ? "" : ": " + failure.message);
        throw client.setup.failures().restore(failure);
    }

    /**
     * Sends a signal, and returns once it is durable.
     *
     * @throws InputDiffersException if the run has dropped it, because an earlier one with its ID had another value
     */
    public <T> void signal(Signal<T> signal, T value, SignalOptions... options) {
        Request request = request("POST", "signals", signal.name()).body(signal.encode(codec, value));
        requireSameInput(client.call(request.takeDelivery(new Message().putAll(options))).inputDiffers, signal.name());
    }

    /** Sends a signal that has no value. */
    public void signal(Signal<Signal.Empty> signal) {
        signal(signal, Signal.Empty.VALUE);
    }

    static void requireSameInput(boolean differs, String name) {
        if (differs) {
            throw new InputDiffersException(
                    "the run has dropped \"" + name
                            + "\", because an earlier message with its ID had another name or value",
                    null);
        }
    }

    /** Returns the answer of the run's handler. A run that has ended answers too. */
    public <I, R> R query(Query<I, R> query, I input) {
        Request request = request("POST", "queries", query.name()).body(codec.encode(input, query.input));
        return codec.decode(client.call(request).result, query.output);
    }

    /** Asks a query that has no input. */
    public <R> R query(Query<Void, R> query) {
        return query(query, null);
    }

    /**
     * Sends an update, and waits for its result.
     *
     * @throws UpdateRejectedException if the validator has refused it
     * @throws UpdateFailedException if the handler has thrown; the cause is a copy of its exception
     */
    public <I, R> R update(Update<I, R> update, I input) {
        Deadline deadline = client.deadline();
        return startUpdate(update, input, null).result.apply(deadline);
    }

    /**
     * Sends an update, and waits only until the run accepts it.
     *
     * @param updateId a run takes each ID once, so give one if you may repeat the call; with null, the SDK makes one
     * @throws InputDiffersException if an earlier update with this ID had another input
     */
    public <I, R> AcceptedUpdate<R> startUpdate(Update<I, R> update, I input, String updateId) {
        codec.check(update.output);
        Request request = request("POST", "updates", update.name(), "start").body(codec.encode(input, update.input));
        Answer answer = client.call(request.key(updateId).waiting());
        requireSameInput(answer.inputDiffers, update.name());
        return withOrdinal(answer.ordinal).getUpdate(update, answer.updateId);
    }

    /** Returns the handle of an update that was sent earlier. It sends nothing. */
    public <R> AcceptedUpdate<R> getUpdate(Update<?, R> update, String updateId) {
        return new AcceptedUpdate<>(updateId, client.timeout, deadline -> {
            Request request = request("GET", "updates", update.name(), "results", updateId)
                    .waiting()
                    .deadline(deadline);
            return codec.decode(client.call(request).result, update.output);
        });
    }

    /**
     * Returns the entries of a stream, each once and in order, until the run has ended. The result waits for each entry,
     * and goes on through failovers and continue-as-new. Another thread can close it, which ends the reading.
     *
     * @param after the offset of the last entry that the reader has, or 0
     */
    public <T> Stream<RunStream.Entry<T>> read(RunStream<T> stream, long after) {
        Execution.refuseClientCall();
        return client.transport
                .apply(client.deadline())
                .read(this, stream.name(), after, client.timeout)
                .map(entry ->
                        new RunStream.Entry<>(entry, entry.restart ? null : codec.<T>decode(entry.value, stream.type)));
    }

    /** Returns the newest item of a stream that no restart has taken back, and waits if there is none. */
    public <T> T latest(RunStream<T> stream) {
        Request request = request("GET", "streams", stream.name(), "latest").waiting();
        while (true) {
            Answer answer = client.call(request);
            if (answer.item != null) {
                return codec.decode(answer.item.value, stream.type);
            }
            Threads.pause(Client.REPEAT_MILLIS);
        }
    }

    /** Returns the run's status, what it waits for, and why it is held. */
    public RunInfo describe() {
        return client.call(request("GET"), RunInfo.class);
    }

    /** Returns the run's operations, in the order of their calls. */
    public List<JournalEntry> journal() {
        record Journal(List<JournalEntry> entries) {}
        return client.call(request("GET", "journal"), Journal.class).entries;
    }

    /** Returns the run with those that are linked to it, such as its children. */
    public RunTree tree() {
        return client.call(request("GET", "tree"), RunTree.class);
    }

    /** Asks the run to stop. Its code can clean up. */
    public void cancel(String reason) {
        client.send(request("POST", "cancel").reason(reason));
    }

    /** Ends the run at once, without cleanup. */
    public void terminate(String reason) {
        client.send(request("POST", "terminate").reason(reason));
    }

    /** Keeps the run from making progress until {@link #resume}. */
    public void pause(String reason) {
        client.send(request("POST", "pause").reason(reason));
    }

    /** Lets a paused run go on. */
    public void resume(String reason) {
        client.send(request("POST", "resume").reason(reason));
    }

    /** Continues a failed or held run without repeating its finished steps. After a failure, the result is a new run. */
    public Run<O> retry(RetryRunOptions... options) {
        return withOrdinal(client.call(request("POST", "retry").body(new Message().putAll(options))).ordinal);
    }

    /** Starts the next run from an earlier position of this one. */
    public ResetResult reset(ResetOptions options) {
        return client.call(request("POST", "reset").body(options), ResetResult.class);
    }

    /** Deletes a run that has ended. */
    public void delete(String reason) {
        Deadline deadline = client.deadline();
        // With the ordinal, a repeated request cannot delete the run before this one.
        client.send(withOrdinal(ordinal == 0 ? describe().ordinal() : ordinal)
                .request("DELETE")
                .deadline(deadline)
                .reason(reason));
    }

    Long ordinalOrNull() {
        return ordinal == 0 ? null : ordinal;
    }

    Request request(String method, String... path) {
        return new Request(
                        method,
                        Stream.concat(Stream.of("runs", id), Stream.of(path)).toArray(String[]::new))
                .query("run", ordinalOrNull());
    }

    @Override
    public String toString() {
        return ordinal == 0 ? id : id + "/" + ordinal;
    }
}
