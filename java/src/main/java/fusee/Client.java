package fusee;

import fusee.errors.CompletionFailedException;
import fusee.errors.EngineException;
import fusee.errors.OutcomeUnknownException;
import fusee.errors.TimedOutException;
import fusee.report.RunSummary;
import java.net.http.HttpClient;
import java.time.Duration;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.CancellationException;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Function;
import java.util.stream.Stream;
import tools.jackson.databind.JsonNode;

/**
 * Starts, finds and completes runs from outside a workflow. It is safe for concurrent use.
 *
 * <p>Its calls block, and {@link #withCallTimeout} limits for how long. An interruption ends only the caller's wait, with a
 * {@link CancellationException}; the call may still take effect. The engine's errors are in {@link fusee.errors}.
 *
 * <pre>{@code
 * Client client = Client.http("http://127.0.0.1:7118").token(token).build();
 * Run<String> run = client.start(CHECKOUT, "order-7", order, new StartOptions().withRequestId("click-1"));
 * }</pre>
 */
public class Client {
    static final int REPEAT_MILLIS = 100;

    private static final int TRACE_LENGTH_MAX = 4096; // The engine stores no more.

    final Function<Deadline, Transport> transport; // It waits while an engine opens.
    final Setup setup;
    final Duration timeout;

    Client(Function<Deadline, Transport> transport, Setup setup) {
        this(transport, setup, Deadline.FOREVER);
    }

    private Client(Function<Deadline, Transport> transport, Setup setup, Duration timeout) {
        this.transport = transport;
        this.setup = setup;
        this.timeout = timeout;
    }

    /**
     * Returns the builder of a client of the HTTP API, which starts no host and has nothing to close.
     *
     * <p>That client repeats a call on one address after the other, with a key that lets it take effect once. If it gives up
     * on a call that may have arrived, it throws an {@link OutcomeUnknownException}.
     *
     * @param urls one for each replica, such as {@code http://127.0.0.1:7118}
     */
    public static Builder http(String... urls) {
        return new Builder(List.of(urls));
    }

    /**
     * Returns a client of the same engine whose calls throw a {@link TimedOutException} after some real time. So do the
     * calls of each handle that it returns. For a list or a stream, the time applies to the wait for each item.
     *
     * <p>A timeout ends only the wait. <b>The call may have taken effect, or may still do so</b>, and a run or an update goes
     * on. Give a start, a signal or an update an ID, so that you can repeat it safely.
     *
     * <pre>{@code
     * Client limited = client.withCallTimeout(Duration.ofSeconds(5));
     * limited.start(CHECKOUT, "order-7", order, new StartOptions().withRequestId("order-7"));
     * }</pre>
     *
     * <p>{@link Run#result(Duration)} and {@link AcceptedUpdate#result(Duration)} use their own timeout instead.
     */
    public Client withCallTimeout(Duration timeout) {
        if (timeout.isNegative() || timeout.isZero()) {
            throw new IllegalArgumentException("the timeout of a call must be positive, not " + timeout);
        }
        return new Client(transport, setup, timeout);
    }

    /** Returns the deadline of a call that begins now. */
    Deadline deadline() {
        return Deadline.after(timeout);
    }

    /** Starts a run, and returns once the start is durable. */
    public <I, O> Run<O> start(Workflow<I, O> workflow, String id, I input, StartOptions... options) {
        return new Run<>(this, workflow.output, start(workflow, id, input, new Message(), options));
    }

    private Answer start(Workflow<?, ?> workflow, String id, Object input, Message body, StartOptions[] options) {
        putContext(body).putAll(options);
        var request = new Request("POST", "runs").deadline(deadline());
        boolean isPlain = Set.of("request_id", "version").containsAll(body.fields.keySet());
        request.takeDelivery(body).waits = body.fields.containsKey("update");
        Json json = putInput(body.put("id", Json.name(id)), workflow, input);
        if (isPlain && transport.apply(request.deadline) instanceof HostCalls) {
            request.direct = new Wire.StartMessage()
                    .workflow(workflow.name())
                    .workflowId(id)
                    .version((String) body.fields.get("version"))
                    .input(json);
        } else {
            request.body(body);
        }
        Answer answer = call(request);
        if (answer.id == null) {
            throw new EngineException("the answer to the start names no run, so it is not from Fusee", null);
        }
        return answer;
    }

    /** Adds the caller's context as the headers of a start. Without any, the start can take the host's cheaper route. */
    private Message putContext(Message body) {
        Map<String, String> context = setup.contextPropagator() == null
                ? null
                : setup.contextPropagator().inject();
        if (context == null) {
            return body;
        }
        var headers = new LinkedHashMap<>(context);
        headers.values().removeIf(Objects::isNull); // An MDC may have such entries.
        return headers.isEmpty() ? body : body.putAll(new StartOptions().withHeaders(headers));
    }

    /** Adds an input to a body as the API takes it: the workflow's arguments by name. */
    Json putInput(Message body, Workflow<?, ?> workflow, Object input) {
        setup.codec().check(workflow.output);
        Json json = setup.codec().encode(input, workflow.input);
        boolean areNamed = Objects.equals(body.fields.remove("named_arguments"), true);
        body.put("workflow", workflow.name()).put("input", json == null || areNamed ? json : Map.of("input", json));
        return json;
    }

    /** Sends a signal to the open run of an ID, and starts a run with it if there is none. */
    public <I, O, T> Run<O> signalWithStart(
            Workflow<I, O> workflow, String id, I input, Signal<T> signal, T value, StartOptions... options) {
        Message body = withMessage("signal", signal.name(), signal.encode(setup.codec(), value));
        return new Run<>(this, workflow.output, start(workflow, id, input, body, options));
    }

    /**
     * Sends an update to the open run of an ID, starts a run with it if there is none, and returns the update's result. If
     * the update is rejected or fails, the run still exists.
     */
    public <I, T, R> R updateWithStart(
            Workflow<I, ?> workflow, String id, I input, Update<T, R> update, T value, StartOptions... options) {
        setup.codec().check(update.output);
        Message body = withMessage("update", update.name(), setup.codec().encode(value, update.input));
        Answer answer = start(workflow, id, input, body, options);
        Run.requireSameInput(answer.updateDiffers, update.name());
        return setup.codec().decode(answer.result, update.output);
    }

    private static Message withMessage(String kind, String name, Json value) {
        return new Message()
                .put("on_conflict", OnConflict.USE_EXISTING)
                .put(kind, new Message().put("name", name).put("value", value));
    }

    /** Returns a handle of an ID's newest run. It sends nothing. */
    public <O> Run<O> get(Workflow<?, O> workflow, String id) {
        return new Run<>(this, workflow.output, id, 0);
    }

    /** Returns a handle of an ID's newest run, for any workflow. */
    public Run<JsonNode> get(String id) {
        return new Run<>(this, JsonNode.class, id, 0);
    }

    /** Returns the runs that match a search query, newest first, and fetches them as needed. An empty query matches all. */
    public Stream<RunSummary> list(String query) {
        return listMatching(query, Map.of());
    }

    /**
     * Returns the runs that match a query, and whose search attributes have the values of {@code match}. The values need no
     * quoting, and no run needs to have the attributes yet.
     */
    public Stream<RunSummary> listMatching(String query, Map<String, ?> match) {
        record Page(List<RunSummary> runs, String cursor) {}
        var request = search("runs", Objects.requireNonNull(query), match);
        var isOver = new AtomicBoolean();
        return Transport.paged(timeout, deadline -> {
            if (isOver.get()) {
                return null;
            }
            Page page = call(request.deadline(deadline), Page.class);
            request.query("cursor", page.cursor);
            isOver.set(page.cursor == null || page.cursor.isEmpty());
            return page.runs;
        });
    }

    /** Returns how many runs match a search query. */
    public long count(String query) {
        return countMatching(query, Map.of());
    }

    /** Returns how many runs {@link #listMatching} would give. */
    public long countMatching(String query, Map<String, ?> match) {
        return call(search("count", query, match)).total;
    }

    private static Request search(String route, String query, Map<String, ?> match) {
        return new Request("GET", route)
                .query("query", query)
                .query(
                        "match",
                        match.isEmpty() ? null : Json.of(Options.search(match)).text());
    }

    /** Gives a {@link Context#awaitCompletion} its result. */
    public void complete(String token, Object value) {
        call(new Request("POST", "completions", token).body(setup.codec().encodeUntyped(value)));
    }

    /** Makes a {@link Context#awaitCompletion} throw a {@link CompletionFailedException}. */
    public void fail(String token, String message) {
        call(new Request("POST", "completions", token, "fail").body(Map.of("message", message)));
    }

    /** Reports that the work of a completion token continues. The details may be null. */
    public void heartbeat(String token, Object details) {
        call(new Request("POST", "completions", token, "heartbeat")
                .body(setup.codec().encodeUntyped(details)));
    }

    /** Returns the calls for the engine's schedules. */
    public Schedules schedules() {
        return new Schedules(this);
    }

    /** Returns the calls for the engine's queues. */
    public Queues queues() {
        return new Queues(this);
    }

    /** Returns the calls for the engine's limits. */
    public Limits limits() {
        return new Limits(this);
    }

    Answer call(Request request) {
        return call(request, Answer.class);
    }

    <T> T call(Request request, Class<T> type) {
        Execution.refuseClientCall();
        if (Thread.currentThread().isInterrupted()) {
            throw Threads.interrupted(new InterruptedException());
        }
        if (request.deadline == null) {
            request.deadline(deadline());
        }
        if (request.method.equals("POST")) {
            request.key = request.key == null ? "generated-" + UUID.randomUUID() : request.key;
            putTrace(request.headers);
        }
        while (true) {
            try {
                return transport.apply(request.deadline).send(request).as(type);
            } catch (OutcomeUnknownException e) {
                if (!request.isEndOfWait(e)) {
                    throw e;
                }
                Threads.pause(REPEAT_MILLIS);
            }
        }
    }

    /** Sends a request whose answer says nothing that the caller needs. */
    void send(Request request) {
        call(request, Map.class);
    }

    private void putTrace(Map<String, String> headers) {
        if (setup.propagator() != null) {
            setup.propagator().inject().forEach((name, value) -> headers.put(name.toLowerCase(Locale.ROOT), value));
            headers.values().removeIf(value -> !Request.isHeaderValue(value));
            if (headers.toString().length() > TRACE_LENGTH_MAX) {
                headers.keySet().retainAll(Set.of("traceparent"));
            }
        }
    }

    /** The options of a client of the HTTP API. */
    public static final class Builder extends BaseBuilder<Builder> {
        private final List<String> urls;
        private String token = "";
        private Duration retryFor = Duration.ofSeconds(30);
        private HttpClient httpClient;

        private Builder(List<String> urls) {
            this.urls = urls;
        }

        /** Sets the token, if the API needs one. */
        public Builder token(String token) {
            this.token = token.strip();
            return this;
        }

        /** Sets for how long of each outage the client repeats a call. The default is 30 seconds. */
        public Builder retryFor(Duration time) {
            retryFor = (Duration) Options.checked("retryFor", time);
            return this;
        }

        /** Sets the HTTP client, for certificates or a proxy. */
        public Builder httpClient(HttpClient httpClient) {
            this.httpClient = httpClient;
            return this;
        }

        /** Returns the client. It sends nothing yet. */
        public Client build() {
            Setup setup = setup();
            var transport = new HttpTransport(httpClient, urls, token, retryFor, setup.failures());
            return new Client(deadline -> transport, setup);
        }
    }
}
