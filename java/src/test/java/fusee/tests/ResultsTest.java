package fusee.tests;

import static org.junit.jupiter.api.Assertions.assertEquals;

import fusee.Client;
import fusee.Context;
import fusee.DiagnosticAction;
import fusee.Engine;
import fusee.RemoteStep;
import fusee.Retry;
import fusee.Signal;
import fusee.StartOptions;
import fusee.Step;
import fusee.StepWorker;
import fusee.Workflow;
import fusee.errors.PayloadException;
import fusee.report.RunSummary;
import java.io.IOException;
import java.math.BigDecimal;
import java.nio.file.Path;
import java.time.Instant;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CopyOnWriteArrayList;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import tools.jackson.core.type.TypeReference;

/** Values on each route of a real engine, and results that cannot be stored. */
class ResultsTest extends Scripts {
    private static final TypeReference<Map<String, Object>> ROW = new TypeReference<>() {};
    private static final Workflow<Map<String, Object>, Map<String, Object>> RELAY = Workflow.of("relay", ROW, ROW);
    private static final Signal<Map<String, Object>> MORE = Signal.of("more", ROW);
    private static final RemoteStep<Map<String, Object>, Map<String, Object>> ADD =
            RemoteStep.of("java", "add", ROW, ROW);
    private static final RemoteStep<Integer, String> CHARGE =
            RemoteStep.of("java", "charge", Integer.class, String.class);
    private static final List<String> KEYS = new CopyOnWriteArrayList<>();

    private static Engine engine;
    private static StepWorker worker;
    private static Client client;

    @BeforeAll
    static void open() throws IOException {
        String address = freeAddress();
        engine = builder()
                .workflow(RELAY, ResultsTest::relay)
                .throwCheckedExceptions()
                .diagnostic("unstorable-result", DiagnosticAction.WARN)
                .setting("api", address)
                .open();
        worker = StepWorker.builder("http://" + address)
                .step(CHARGE, ResultsTest::charge)
                .step(ADD, ResultsTest::add)
                .open();
        client = http("http://" + address).build();
    }

    @AfterAll
    static void close() {
        worker.close();
        engine.close();
    }

    private static Map<String, Object> add(Map<String, Object> row) {
        return Map.of("cents", (Integer) row.get("cents") + 1);
    }

    private static Map<String, Object> relay(Context ctx, Map<String, Object> row) {
        return ctx.info().ordinal() == 1 ? ctx.continueAsNew(RELAY, add(row)) : add(ctx.step(ADD, row));
    }

    private static String charge(int length) {
        KEYS.add(Step.current().key());
        return length == 0 ? "\ud83d" : "x".repeat(length);
    }

    private static List<String> keysOf(String id) {
        return KEYS.stream().filter(key -> key.startsWith(id)).toList();
    }

    @Test
    void aMapPassesOnEachRoute() {
        var run = start(client, ctx -> ctx.child(RELAY, "relay", ctx.step("add", ResultsTest::add, ctx.waitFor(MORE))));
        run.signal(MORE, Map.of("cents", 990));
        assertEquals("{cents=994}", run.result());
    }

    @Test
    void aLongInAMapHoldsTheRunBeforeItsCodeSeesAnInteger() {
        var run = start(engine, ctx -> ctx.step("load", Step.typed(ROW, () -> Map.of("cents", 990L))));
        contains(heldText(run), "java.lang.Long would come back as a java.lang.Integer", "lossy-value");
    }

    @Test
    void theErrorSaysFirstThatTheStepHasRun() {
        for (int length : List.of(0, 5_000_000, 17_000_000)) {
            for (Script script : List.<Script>of(
                    ctx -> ctx.step("charge", ResultsTest::charge, length, Retry.attempts(3)),
                    ctx -> ctx.step(CHARGE, length, Retry.attempts(3)))) {
                var run = start(engine, script);
                var error = causeOf(run, PayloadException.class);
                assertEquals(
                        0,
                        error.getMessage().lastIndexOf("step 'charge' has run, but its result cannot be stored: "),
                        error::getMessage);
                assertEquals(length == 0 ? "EncodeError" : "PayloadTooLarge", error.type());
                assertEquals(1, keysOf(run.id()).size());
            }
        }
    }

    @Test
    void strictHoldsTheRunAndAFixedStepRunsWithItsKey(@TempDir Path folder) {
        String id = register(ctx -> ctx.step("charge", () -> charge(0)));
        try (Engine strict = builder().directory(folder).open()) {
            contains(heldText(strict.start(SCRIPT, id, 0)), "has run", "surrogate", "unstorable-result");
        }
        SCRIPTS.put(id, ctx -> ctx.step("charge", () -> charge(1)));
        try (Engine strict = builder().directory(folder).open()) {
            assertEquals("x", strict.get(SCRIPT, id).result());
        }
        assertEquals(List.of(id + "/1/1", id + "/1/1"), keysOf(id));
    }

    @Test
    void aCheckedExceptionKeepsItsClassOnRequest() {
        var run = start(engine, ctx -> {
            try {
                return ctx.map(List.of("gone"), 1, text -> failWith(ctx, new IOException(text)));
            } catch (Exception e) {
                return e;
            }
        });
        assertEquals("java.io.IOException: gone", run.result());
    }

    @Test
    void aSearchMatchesExactValuesBeforeAndAfterARunHasThem() {
        Map<String, ?> match = Map.of("Customer", "O'Neil & é+", "Total", new BigDecimal("9.90"), "Due", Instant.EPOCH);
        assertEquals(0, engine.countMatching("", match));
        var run = start(engine, Scripts::sleep, new StartOptions().withSearch(match));
        start(engine, Scripts::sleep, new StartOptions().withSearch(Map.of("Due", Instant.EPOCH)));
        assertEquals(
                List.of(run.id()),
                client.listMatching("", match).map(RunSummary::id).toList());
        assertEquals(1, engine.countMatching("workflow = 'script'", match));
        assertEquals(0, engine.countMatching("workflow = 'relay'", match));
    }
}
