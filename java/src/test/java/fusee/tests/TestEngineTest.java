package fusee.tests;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import fusee.Engine;
import fusee.RemoteStep;
import fusee.Run;
import fusee.Signal;
import fusee.Step;
import fusee.TestEngine;
import fusee.Workflow;
import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.UUID;
import java.util.concurrent.atomic.AtomicLong;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class TestEngineTest extends Scripts {
    @Test
    void itFindsMistakes() {
        var engine = TestEngine.open(builder());
        engine.stub("typo", Void.class, none -> 1);
        start(engine, ctx -> ctx.step("stamp", Instant::getNano, Instant.now())).result();
        causeOf(
                start(engine, ctx -> ctx.step(RemoteStep.of("p", "far", int.class, int.class), 1)),
                IllegalStateException.class);
        contains(assertThrows(AssertionError.class, engine::close), "'stamp'", "\"far\" needs a stub");
        contains(LOG, "no step has used the stub \"typo\" [unused-stub]");
    }

    record Sent(int cents) {}

    static final class Keyed {
        int cents;
        UUID key = UUID.randomUUID();
    }

    @Test
    void aRandomDefaultOfAStartIsStored() {
        var keyed = Workflow.of("keyed", Keyed.class, String.class);
        try (var engine = TestEngine.open(builder().workflow(keyed, (ctx, order) -> order.cents + " " + order.key))) {
            var sent = Workflow.of("keyed", Sent.class, String.class);
            assertTrue(engine.start(sent, "keyed", new Sent(5)).result().startsWith("5 "));
        } // The replays compare the result.
    }

    @Test
    void aRandomDefaultOfARecordedValueHoldsItsRun() {
        try (Engine engine = builder().open()) {
            Run<String> run = start(engine, ctx -> ctx.waitFor(Signal.of("order", Keyed.class)).key);
            run.signal(Signal.of("order", Sent.class), new Sent(5));
            contains(heldText(run), "key", "constant default");
        }
    }

    @Test
    void seededCrashesRepeatCallsButNoEffect() {
        var repeats = new AtomicLong();
        TestEngine.forSeeds(builder(), new TestEngine.Faults(0.3, 0, 0.2), 5, engine -> {
            engine.stub("pay", Integer.class, n -> {
                engine.skip(HOUR);
                return 2 * n;
            });
            Instant began = engine.now();
            assertEquals(
                    "[2, 4, 6]",
                    start(engine, ctx -> ctx.map(List.of(1, 2, 3), 2, n -> ctx.step("pay", same -> same, n)))
                            .result());
            assertEquals(
                    List.of(1, 2, 3),
                    engine.effects("pay", Integer.class).stream().sorted().toList());
            assertTrue(Duration.between(began, engine.now()).toHours() >= 2);
            repeats.addAndGet(Math.min(
                    engine.crashes(), engine.calls("pay", Integer.class).size() - 3));
        });
        assertTrue(repeats.get() > 0);
    }

    @Test
    void anExportFindsAChangedWorkflow(@TempDir Path folder) throws Exception {
        String id = register(ctx -> mark(ctx, "before"));
        try (Engine engine = builder().directory(folder.resolve("data")).open()) {
            engine.start(SCRIPT, id, 0).result();
        }
        Path export = folder.resolve("export");
        fusee("export", export, "--dir", folder.resolve("data"));
        TestEngine.replay(builder(), export);
        SCRIPTS.put(id, ctx -> mark(ctx, "after"));
        contains(
                assertThrows(AssertionError.class, () -> TestEngine.replay(builder(), export)),
                "before",
                "after",
                "Scripts.java:");
        contains(
                assertThrows(AssertionError.class, () -> TestEngine.replayOpen(builder(), export)),
                "has no run to replay");
    }

    @Test
    void aStepWorksWithoutAnEngineOnlyAsAStep() throws Exception {
        assertEquals("key", TestEngine.asStep("key", () -> {
            Step.current().heartbeat(1);
            Step.current().write(ITEMS, 1);
            return Step.current().key();
        }));
        contains(assertThrows(IllegalStateException.class, Step::current), "TestEngine.asStep");
    }
}
