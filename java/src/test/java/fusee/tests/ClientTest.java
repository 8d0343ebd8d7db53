package fusee.tests;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.sun.net.httpserver.HttpHandler;
import com.sun.net.httpserver.HttpServer;
import fusee.Client;
import fusee.Context;
import fusee.Engine;
import fusee.FuseeException;
import fusee.Limit;
import fusee.Overlap;
import fusee.Query;
import fusee.ResetOptions;
import fusee.Retry;
import fusee.Run;
import fusee.RunQueue;
import fusee.RunStream;
import fusee.ScheduleOptions;
import fusee.Schedules;
import fusee.Signal;
import fusee.SignalOptions;
import fusee.StartOptions;
import fusee.Step;
import fusee.Update;
import fusee.When;
import fusee.Workflow;
import fusee.WorkflowOptions;
import fusee.errors.EngineException;
import fusee.errors.InputDiffersException;
import fusee.errors.PayloadMismatchException;
import fusee.errors.RunNotFoundException;
import fusee.errors.TimedOutException;
import fusee.errors.UpdateFailedException;
import fusee.errors.UpdateRejectedException;
import fusee.errors.WorkflowTerminatedException;
import fusee.report.RunSummary;
import java.io.IOException;
import java.math.BigDecimal;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.time.Duration;
import java.time.Instant;
import java.time.ZoneId;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.Function;
import java.util.function.Supplier;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Each parameterized test runs through the host's pipe, and over HTTP through a proxy that loses answers. */
class ClientTest extends Scripts {
    static final Workflow<Long, Long> COUNTER = Workflow.of("counter", Long.class, Long.class);
    static final Workflow<Void, String> NIGHTLY = Workflow.of("nightly", Void.class, String.class);
    static final Update<Long, Long> ADD = Update.of("add", Long.class, Long.class);
    static final Query<Void, Long> TOTAL = Query.of("total", Void.class, Long.class);

    private static final List<HttpServer> SERVERS = new ArrayList<>();
    private static final Set<String> SEEN = ConcurrentHashMap.newKeySet();
    private static final HttpClient HTTP =
            HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).build();
    private static Engine engine;
    private static String direct;
    private static String lossy;

    @BeforeAll
    static void open() throws IOException {
        String address = freeAddress();
        engine = builder()
                .setting("api", address)
                .workflow(COUNTER, ClientTest::count, new WorkflowOptions().withUnlimitedRetention())
                .workflow(
                        NIGHTLY,
                        (ctx, none) -> ctx.info()
                                .schedule()
                                .orElseThrow()
                                .scheduledAt()
                                .toString())
                .queue(RunQueue.of("jobs").withConcurrency(1))
                .limit(Limit.of("bank", 2))
                .open();
        direct = "http://" + address;
        lossy = serve(
                exchange -> { // It drops the first answer to each change, and cuts each stream.
                    var request = HttpRequest.newBuilder(URI.create(direct + exchange.getRequestURI()))
                            .method(
                                    exchange.getRequestMethod(),
                                    HttpRequest.BodyPublishers.ofByteArray(
                                            exchange.getRequestBody().readAllBytes()));
                    for (String name : List.of("authorization", "content-type", "idempotency-key", "last-event-id")) {
                        Optional.ofNullable(exchange.getRequestHeaders().getFirst(name))
                                .ifPresent(value -> request.header(name, value));
                    }
                    var answer = HTTP.sendAsync(request.build(), HttpResponse.BodyHandlers.ofInputStream())
                            .join();
                    String key = exchange.getRequestMethod()
                            + exchange.getRequestURI().getPath()
                            + exchange.getRequestHeaders().get("idempotency-key");
                    String type = answer.headers().firstValue("content-type").orElse("");
                    try (exchange;
                            var body = answer.body()) {
                        if (key.startsWith("GET") || !SEEN.add(key)) {
                            exchange.getResponseHeaders().add("content-type", type);
                            exchange.sendResponseHeaders(answer.statusCode(), 0);
                            for (int left = type.contains("stream") ? 200 : -1, next;
                                    left-- != 0 && (next = body.read()) >= 0; ) {
                                exchange.getResponseBody().write(next);
                                if (next == '\n') {
                                    exchange.getResponseBody().flush();
                                }
                            }
                        }
                    }
                });
    }

    @AfterAll
    static void close() {
        engine.close();
        SERVERS.forEach(server -> server.stop(0));
    }

    private static String serve(HttpHandler handler) throws IOException {
        var server = HttpServer.create(new InetSocketAddress(InetAddress.getLoopbackAddress(), 0), 0);
        server.setExecutor(code -> new Thread(code).start());
        server.createContext("/", handler);
        server.start();
        SERVERS.add(server);
        return "http://127.0.0.1:" + server.getAddress().getPort();
    }

    private static Client client(String way) {
        return way.equals("host") ? engine : http(lossy).build();
    }

    private static long count(Context ctx, long initial) {
        var total = new AtomicLong(initial);
        ctx.onQuery(TOTAL, total::get);
        ctx.onUpdate(
                ADD,
                n -> {
                    if (n == 0) {
                        throw new Declined(51);
                    }
                    return total.addAndGet(n);
                },
                n -> n >= 0);
        return ctx.waitFor(POKE) + total.get();
    }

    @ParameterizedTest
    @ValueSource(strings = {"host", "http"})
    void messages(String way) {
        Client client = client(way);
        String id = way + "/../ü? +#%";
        long big = 1L << 62;
        var once = new StartOptions().withRequestId("r");
        assertEquals(big + 1, client.updateWithStart(COUNTER, id, big, ADD, 1L, once));
        assertThrows(InputDiffersException.class, () -> client.updateWithStart(COUNTER, id, big, ADD, 2L, once));
        Run<Long> run = client.get(COUNTER, id);
        assertEquals(big + 3, run.startUpdate(ADD, 2L, "u").result());
        assertEquals(big + 3, run.startUpdate(ADD, 2L, "u").result());
        assertThrows(InputDiffersException.class, () -> run.startUpdate(ADD, 9L, "u"));
        assertEquals(run.query(TOTAL), run.getUpdate(ADD, "u").result());
        assertEquals(
                51,
                ((Declined) assertThrows(UpdateFailedException.class, () -> run.update(ADD, 0L))
                                .getCause())
                        .code);
        assertThrows(UpdateRejectedException.class, () -> run.update(ADD, -4L));
        assertThrows(UpdateRejectedException.class, () -> run.update(Update.of("add", String.class, Long.class), "x"));
        assertThrows(
                PayloadMismatchException.class,
                () -> client.start(Workflow.of("counter", String.class, Long.class), "bad", "x"));
        assertThrows(
                PayloadMismatchException.class,
                () -> client.start(Workflow.of("counter", Void.class, Long.class), "bad", null));
        run.signal(Signal.of("other", Integer.class), 1, new SignalOptions().withId("s"));
        assertThrows(InputDiffersException.class, () -> run.signal(POKE, 1, new SignalOptions().withId("s")));
        assertThrows(TimedOutException.class, () -> run.result(Duration.ofMillis(20)));
        CompletableFuture.delayedExecutor(20, TimeUnit.MILLISECONDS).execute(Thread.currentThread()::interrupt);
        assertThrows(CancellationException.class, run::result);
        assertTrue(Thread.interrupted());
        assertEquals(big + 7, client.signalWithStart(COUNTER, id, 0L, POKE, 4).result());
    }

    @ParameterizedTest
    @ValueSource(strings = {"host", "http"})
    void control(String way) {
        Client client = client(way);
        var search = Map.of("Way", way, "Due", Instant.parse("2030-01-01T00:00:00Z"), "Price", new BigDecimal("10.5"));
        Run<Long> run = client.start(
                COUNTER,
                way,
                1L,
                new StartOptions().withSearch(search).withMemo(Map.of("for", "Ada")),
                new StartOptions().withSearch(Map.of("More", 1)));
        run.query(TOTAL);
        run.pause("why");
        assertEquals(
                "true {for=Ada}", run.describe().paused() + " " + run.describe().memo());
        String query = "Way = '" + way + "' AND Due > '2029-01-01T00:00:00Z' AND Price > 9";
        eventually(() -> client.count(query) == 1);
        assertEquals(
                List.of(run.tree().branches().get(0).id()),
                client.list(query).map(RunSummary::id).toList());
        run.resume("");
        assertThrows(TimedOutException.class, () -> run.result(Duration.ZERO));
        run.terminate("enough");
        eventually(() -> assertThrows(FuseeException.class, () -> run.result(Duration.ZERO))
                instanceof WorkflowTerminatedException);
        contains(assertThrows(WorkflowTerminatedException.class, run::result), "enough");
        run.reset(ResetOptions.to(1).withNewId(way + 2));
        client.get(way + 2).signal(POKE, 2);
        assertEquals(3, client.get(COUNTER, way + 2).result());
        client.get(way).delete("");
        assertThrows(RunNotFoundException.class, run::describe);
    }

    @ParameterizedTest
    @ValueSource(strings = {"host", "http"})
    void streams(String way) {
        var seen = new CountDownLatch(3);
        var run = start(client(way), ctx -> {
            ctx.write(ITEMS, 0);
            return ctx.step(
                    "count",
                    () -> {
                        int attempt = Step.current().attempt();
                        Step.current().write(ITEMS, attempt);
                        Step.current().write(ITEMS, 10 * attempt);
                        seen.await();
                        return 1 / (attempt - 1);
                    },
                    Retry.attempts(2).withInitial(Duration.ofMillis(1)));
        });
        var kept = new ArrayList<RunStream.Entry<Integer>>();
        run.read(ITEMS, 0).forEach(entry -> {
            kept.removeIf(entry::voids);
            kept.addAll(entry.isRestart() ? List.of() : List.of(entry));
            seen.countDown();
        });
        assertEquals(
                List.of(0, 2, 20), kept.stream().map(RunStream.Entry::value).toList());
        assertEquals(20, run.latest(ITEMS));
        assertThrows(
                RunNotFoundException.class,
                () -> client(way).get("nobody").read(ITEMS, 0).toList());
    }

    @ParameterizedTest
    @ValueSource(strings = {"host", "http"})
    void queuesAndLimits(String way) {
        Client client = client(way);
        Supplier<String> sizes = () -> client.queues().list().get(0).concurrency() + " "
                + client.limits().list().get(0).size();
        client.queues().set(RunQueue.of("jobs").withConcurrency(5), "");
        client.limits().set(Limit.of("bank", 6), "");
        assertEquals("5 6", sizes.get());
        client.queues().reset("jobs", "");
        client.limits().reset("bank", "");
        assertEquals("1 2", sizes.get());
    }

    @ParameterizedTest
    @ValueSource(strings = {"host", "http"})
    void schedules(String way) {
        Schedules schedules = client(way).schedules();
        Instant past = Instant.parse("2020-01-01T00:00:00Z");
        var options = new ScheduleOptions().withSkip(List.of(When.at(past))).withOverlap(Overlap.ALLOW_ALL);
        schedules.put(
                way,
                List.of(When.cron("0 9 * * *").withZone(ZoneId.of(way.equals("host") ? "Asia/Tokyo" : "+09:00"))),
                NIGHTLY,
                null,
                options);
        schedules.pause(way, "");
        assertTrue(schedules.list().get(0).isPaused());
        schedules.resume(way, "");
        assertEquals(0, schedules.describe(way).upcoming().get(0).getEpochSecond() % 86400);
        schedules.backfill(way, past, past.plus(Duration.ofDays(1)));
        eventually(() -> !schedules.describe(way).recentIds().isEmpty());
        assertEquals(
                "2020-01-02T09:00+09:00",
                engine.get(NIGHTLY, schedules.describe(way).recentIds().get(0)).result());
        schedules.delete(way, "");
    }

    @Test
    void anotherServerIsNotTakenForFusee() throws IOException {
        Client client = Client.http(serve(exchange -> {
                    try (exchange) {
                        exchange.sendResponseHeaders(200, 2);
                        exchange.getResponseBody().write("{}".getBytes(UTF_8));
                    }
                }))
                .build();
        contains(assertThrows(EngineException.class, () -> client.start(COUNTER, "a", 1L)), "not from Fusee");
        contains(
                assertThrows(
                        EngineException.class,
                        () -> client.get("a").read(ITEMS, 0).toList()),
                "not from Fusee");
    }

    @Test
    void anOutageSaysWhetherTheCallMayHaveArrived() throws IOException {
        String dead = "http://" + freeAddress();
        Function<Client.Builder, String> failure = builder -> assertThrows(
                        FuseeException.class, () -> builder.build().start(COUNTER, "outage", 1L))
                .type();
        assertEquals("EngineError", failure.apply(Client.http(dead).retryFor(Duration.ZERO)));
        assertEquals("OutcomeUnknown", failure.apply(http(lossy).retryFor(Duration.ZERO)));
        assertEquals("AlreadyRunning", failure.apply(http(dead, direct)));
        assertEquals("ConfigError", failure.apply(Client.http("127.0.0.1:1")));
    }

    @ParameterizedTest
    @ValueSource(strings = {"host", "http"})
    void closingAStreamEndsItsReader(String way) {
        var run = start(client(way), ctx -> {
            ctx.write(ITEMS, 1);
            return sleep(ctx);
        });
        var entries = run.read(ITEMS, 0);
        var reader = entries.iterator();
        assertEquals(1, reader.next().value());
        CompletableFuture.delayedExecutor(20, TimeUnit.MILLISECONDS).execute(entries::close);
        assertFalse(reader.hasNext());
    }
}
