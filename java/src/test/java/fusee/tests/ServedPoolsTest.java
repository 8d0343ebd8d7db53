package fusee.tests;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import fusee.Context;
import fusee.Engine;
import fusee.RemoteStep;
import fusee.Retry;
import fusee.Serving;
import fusee.StartOptions;
import fusee.Step;
import fusee.StepOptions;
import fusee.TestEngine;
import fusee.errors.ConfigException;
import fusee.errors.EngineStoppedException;
import fusee.errors.PoolTimeoutException;
import fusee.errors.WorkflowCancelledException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Map;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Engines that serve pools, and calls that choose their pool. */
class ServedPoolsTest extends Scripts {
    private static final RemoteStep<Void, String> FETCH = RemoteStep.of("heavy", "fetch", Void.class, String.class);
    private static final RemoteStep<String, String> ENCODE =
            RemoteStep.of("heavy", "encode", String.class, String.class);
    private static final Duration MOMENT = Duration.ofMillis(1);

    private static Engine engine;

    record Machine(String pool) {
        String encode(String film) {
            return film + " on " + pool;
        }

        Serving serving() {
            return Serving.pools("heavy", pool).step(FETCH, none -> pool).step(ENCODE, this::encode);
        }
    }

    @BeforeAll
    static void open() {
        engine = builder().open();
    }

    @AfterAll
    static void close() {
        engine.close();
    }

    private static StepOptions in(String pool) {
        return new StepOptions().withPool(pool);
    }

    private static String convert(Context ctx) {
        return ctx.step(ENCODE, "film", in(ctx.step(FETCH, null)).withPoolTimeout(HOUR));
    }

    @Test
    void aPrivatePoolGetsTheFurtherStep() {
        engine.serve(new Machine("private:a").serving());
        assertEquals(
                "film on private:a", start(engine, ServedPoolsTest::convert).result());
    }

    @Test
    void aPoolTimeoutIsFinalAndNeedsAPool() {
        var run = start(engine, ctx -> {
            try {
                return ctx.step(
                        ENCODE,
                        "film",
                        in("private:gone").withPoolTimeout(MOMENT),
                        Retry.attempts(2).withInitial(HOUR));
            } catch (PoolTimeoutException e) {
                return ctx.step("near", () -> "here", new StepOptions().withPoolTimeout(MOMENT));
            }
        });
        assertEquals("here", run.result());
    }

    @Test
    void aLambdaCannotRunInAPool() {
        var run = start(engine, ctx -> ctx.step("encode", () -> "here", in("heavy")));
        contains(heldText(run), "only a RemoteStep can run in a pool", "ServedPoolsTest");
    }

    @Test
    void aStepResumesFromItsHeartbeatAndWritesItems() {
        engine.serve(Serving.pools("resumes").step(FETCH, none -> {
            Step step = Step.current();
            if (step.attempt() == 1) {
                step.heartbeat(7);
                throw new Declined(51);
            }
            step.write(ITEMS, step.lastHeartbeat(Integer.class).orElseThrow());
            return step.headers().get("tenant");
        }));
        var run = start(
                engine,
                ctx -> ctx.step(FETCH, null, in("resumes"), Retry.attempts(2).withInitial(MOMENT)),
                new StartOptions().withHeaders(Map.of("tenant", "acme")));
        assertEquals("acme", run.result());
        assertEquals(7, run.latest(ITEMS));
    }

    @Test
    void aCancellationReachesEachSlot() {
        var running = new AtomicInteger();
        engine.serve(Serving.pools("waits").slots(2).step(FETCH, none -> {
            running.incrementAndGet();
            try {
                new CountDownLatch(1).await();
                return "not interrupted";
            } finally {
                running.decrementAndGet();
            }
        }));
        var run = start(engine, ctx -> {
            var first = ctx.startStep(FETCH, null, in("waits"));
            return ctx.step(FETCH, null, in("waits")) + first.get();
        });
        eventually(() -> running.get() == 2);
        run.cancel("enough");
        assertThrows(WorkflowCancelledException.class, run::result);
        eventually(() -> running.get() == 0);
    }

    @Test
    void mistakesAreRefused() {
        Serving one = Serving.pools("twice").step(ENCODE, film -> "one");
        Serving other = Serving.pools("twice").step(ENCODE, film -> "other");
        assertThrows(IllegalArgumentException.class, () -> one.step(ENCODE, film -> "other"));
        assertThrows(IllegalArgumentException.class, () -> one.slots(0));
        refuses(Serving.pools().step(ENCODE, film -> film), "at least one pool");
        refuses(Serving.pools("twice"), "at least one step");
        refuses(other.slots(1_000_000), "at most");
        engine.serve(one);
        engine.serve(one.slots(2));
        refuses(other, "already has another function");
        assertEquals(
                "one",
                start(engine, ctx -> ctx.step(ENCODE, "film", in("twice"))).result());
    }

    private static void refuses(Serving serving, String text) {
        contains(assertThrows(ConfigException.class, () -> engine.serve(serving)), text);
    }

    @Test
    void aClientServesAnEncryptedPoolAndFinishesItsStepBeforeItCloses(@TempDir Path folder) throws Exception {
        Path keys = folder.resolve("keys");
        fusee("keys", "add", keys);
        var begun = new CountDownLatch(1);
        Serving slow = Serving.pools("heavy").step(FETCH, none -> {
            begun.countDown();
            Thread.sleep(500);
            return "finished";
        });
        Process server = startServer(folder);
        String url = serverUrl(folder);
        try (Engine worker = builder()
                        .server(url)
                        .setting("encryption_key_file", keys)
                        .open();
                Engine client = Engine.builder()
                        .server(url)
                        .setting("encryption_key_file", keys)
                        .open()) {
            client.serve(slow);
            var run = start(worker, ctx -> ctx.step(FETCH, null));
            begun.await();
            client.close();
            assertEquals("finished", run.result());
            assertThrows(EngineStoppedException.class, () -> client.serve(slow));
        } finally {
            server.destroyForcibly().waitFor();
        }
    }

    @Test
    void aSimulationRunsTheServedStepsThatHaveNoStub() {
        TestEngine.forSeeds(builder(), TestEngine.Faults.crashes(0.2), 3, simulated -> {
            simulated.serve(new Machine("private:a").serving()); // Each seed begins without the last one's functions.
            assertEquals(
                    "film on private:a",
                    start(simulated, ServedPoolsTest::convert).result());
            simulated.stub("encode", String.class, film -> "stub");
            assertEquals("stub", start(simulated, ServedPoolsTest::convert).result());
        });
    }
}
