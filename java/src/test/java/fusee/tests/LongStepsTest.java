package fusee.tests;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import fusee.CancelledException;
import fusee.Engine;
import fusee.RemoteStep;
import fusee.Retry;
import fusee.Run;
import fusee.Serving;
import fusee.Step;
import fusee.StepOptions;
import fusee.Task;
import fusee.TestEngine;
import fusee.errors.StepCancelledException;
import fusee.errors.StepInterruptedException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Collections;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Steps that run at most once, that are asked to stop, or whose real outcome a workflow awaits. */
class LongStepsTest extends Scripts {
    private static final RemoteStep<Void, String> SERVED = RemoteStep.of("far", "step", Void.class, String.class);
    private static final StepOptions PLAIN = new StepOptions();
    private static final StepOptions ONCE = PLAIN.withAtMostOnce(true);

    /** Reports its begin, waits for its interruption, and reports the reason. */
    private static String awaitStop(BlockingQueue<String> events) throws InterruptedException {
        try {
            events.add("in " + Step.current().workflow());
            new CountDownLatch(1).await();
            return "not interrupted";
        } finally {
            events.add(Step.current().cancelReason().orElseThrow().name());
        }
    }

    private static Engine serving(Engine.Builder builder, Step.Supplier<String> function) {
        Engine engine = builder.open();
        engine.serve(Serving.pools("far").step(SERVED, none -> function.get()));
        return engine;
    }

    private static Script orInterrupted(Script call) {
        return ctx -> {
            try {
                return call.run(ctx);
            } catch (StepInterruptedException e) {
                return "interrupted";
            }
        };
    }

    @Test
    void anAtMostOnceStepIsNotCalledAgainAfterAKill(@TempDir Path folder) throws Exception {
        var events = new LinkedBlockingQueue<String>();
        Step.Supplier<String> send = () -> awaitStop(events);
        Engine killed = serving(builder().directory(folder), send);
        List<Run<String>> runs = List.of(
                start(killed, orInterrupted(ctx -> ctx.step("send", send, ONCE))),
                start(killed, orInterrupted(ctx -> ctx.step(SERVED, null, ONCE))));
        assertEquals(List.of("in script", "in script"), List.of(events.take(), events.take()));
        ProcessHandle.of(killed.hostPid()).orElseThrow().destroyForcibly();
        assertEquals(List.of("SHUTDOWN", "SHUTDOWN"), List.of(events.take(), events.take()));
        assertThrows(RuntimeException.class, killed.onExit()::join);

        try (Engine engine = serving(builder().directory(folder), send)) {
            runs.forEach(run ->
                    assertEquals("interrupted", engine.get(SCRIPT, run.id()).result()));
            assertEquals(List.of(), List.copyOf(events));
        }
    }

    @Test
    void aSimulationCallsNoAtMostOnceAttemptTwice() {
        var retries = new AtomicInteger();
        TestEngine.forSeeds(builder(), TestEngine.Faults.crashes(0.3), 10, engine -> {
            var attempts = new CopyOnWriteArrayList<Integer>();
            Step.Supplier<Boolean> send = () -> attempts.add(Step.current().attempt());
            assertEquals(
                    "true",
                    start(engine, ctx -> ctx.step("send", send, ONCE, Retry.attempts(100)))
                            .result());
            assertEquals(attempts.stream().distinct().toList(), attempts);
            retries.addAndGet(Collections.max(attempts) - 1);
        });
        assertTrue(retries.get() > 0);
    }

    @Test
    void aStepThatHasSeenDrainingStillCounts(@TempDir Path folder) {
        var calls = new AtomicInteger();
        Step.Supplier<String> work = () -> {
            calls.incrementAndGet();
            eventually(Step.current()::isDraining);
            return "drained " + Step.current().cancelReason().isPresent();
        };
        List<Run<String>> runs;
        try (Engine engine = serving(builder().directory(folder).setting("drain", "1m"), work)) {
            runs = List.of(start(engine, ctx -> ctx.step("work", work)), start(engine, ctx -> ctx.step(SERVED, null)));
            eventually(() -> calls.get() == 2);
        }

        try (Engine engine = serving(builder().directory(folder), work)) {
            runs.forEach(run ->
                    assertEquals("drained false", engine.get(SCRIPT, run.id()).result()));
            assertEquals(2, calls.get());
        }
    }

    @Test
    void aStepLearnsWhyItMustStop() throws Exception {
        var events = new LinkedBlockingQueue<String>();
        Step.Supplier<String> wait = () -> awaitStop(events);
        try (Engine engine = serving(builder().setting("drain", "1ms"), wait)) {
            start(engine, ctx -> ctx.step("wait", wait, PLAIN.withTimeout(Duration.ofSeconds(2))));
            assertEquals(List.of("in script", "TIMEOUT"), List.of(events.take(), events.take()));
            for (Script call : List.<Script>of(ctx -> ctx.step("wait", wait), ctx -> ctx.step(SERVED, null))) {
                var run = start(engine, call);
                events.take();
                run.cancel("enough");
                assertEquals("CANCELLED", events.take());
                start(engine, call);
                events.take();
            }
        }
        assertEquals(List.of("SHUTDOWN", "SHUTDOWN"), List.of(events.take(), events.take()));
    }

    private static String replicate(String ending, BlockingQueue<String> events) throws InterruptedException {
        try {
            return awaitStop(events);
        } catch (InterruptedException e) {
            Thread.sleep(100);
            return switch (ending) {
                case "returns" -> "flushed";
                case "fails" -> throw new fusee.ApplicationException("Full", "full", null);
                default -> throw e;
            };
        }
    }

    private static String outcomeOf(Task<String> task) {
        try {
            return task.outcome();
        } catch (StepCancelledException e) {
            return "stopped";
        } catch (fusee.ApplicationException e) {
            return e.getMessage();
        }
    }

    @Test
    void outcomeWaitsUntilACancelledStepHasStopped() throws Exception {
        try (Engine engine = builder().open()) {
            for (List<String> row :
                    List.of(List.of("returns", "flushed"), List.of("fails", "full"), List.of("stops", "stopped"))) {
                for (boolean cancelsRun : List.of(false, true)) {
                    var events = new LinkedBlockingQueue<String>();
                    var run = start(engine, ctx -> {
                        Task<String> work =
                                ctx.startStep("replicate", (String ending) -> replicate(ending, events), row.get(0));
                        try {
                            ctx.waitFor(POKE);
                            work.cancel();
                        } catch (CancelledException e) {
                            ctx.setStatus("cancelled");
                        }
                        return List.of(
                                outcomeOf(work), outcomeOf(work), outcomeOf(ctx.startStep("plain", () -> "plain")));
                    });
                    events.take();
                    if (cancelsRun) {
                        run.cancel("enough");
                    } else {
                        run.signal(POKE, 1);
                    }
                    assertEquals(List.of(row.get(1), row.get(1), "plain").toString(), run.result());
                    assertTrue(logOf(run).stream().noneMatch(line -> line.contains("waits again")));
                }
            }
        }
    }
}
