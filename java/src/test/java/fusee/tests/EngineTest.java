package fusee.tests;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;

import fusee.Engine;
import fusee.FuseeException;
import fusee.OpenTelemetryPropagator;
import fusee.Run;
import fusee.StartOptions;
import fusee.Step;
import fusee.Workflow;
import fusee.errors.DirectoryLockedException;
import fusee.errors.EngineException;
import fusee.errors.EngineStoppedException;
import fusee.errors.WorkflowCancelledException;
import io.opentelemetry.api.OpenTelemetry;
import io.opentelemetry.api.trace.Span;
import io.opentelemetry.api.trace.propagation.W3CTraceContextPropagator;
import io.opentelemetry.context.propagation.ContextPropagators;
import java.io.IOException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Executors;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class EngineTest extends Scripts {
    private static final ThreadLocal<String> TENANT = new InheritableThreadLocal<>();

    @TempDir
    Path folder;

    @Test
    void evictedRunsKeepNoThreadAndShareNoThreadLocal() {
        Set<Thread> threads = ConcurrentHashMap.newKeySet();
        TENANT.set("of the opener");
        Engine engine = builder().loadedMax(5).strict(false).open();
        try (engine) {
            var runs = IntStream.range(0, 110)
                    .mapToObj(i -> start(engine, ctx -> {
                        String seen = TENANT.get();
                        TENANT.set("of a run");
                        threads.add(Thread.currentThread());
                        ctx.fork(() -> threads.add(Thread.currentThread()) && ctx.await(() -> false, HOUR));
                        return seen + ctx.<String>step("a", () -> TENANT.get()) + ctx.waitFor(POKE);
                    }))
                    .toList();
            eventually(() -> threads.size() >= 220
                    && threads.stream().filter(Thread::isAlive).count() <= 10);
            runs.forEach(run -> run.signal(POKE, 1));
            runs.forEach(run -> assertEquals("nullnull1", run.result()));
            eventually(() -> engine.list("").count() == 110);
        } finally {
            TENANT.remove();
        }
        eventually(() -> threads.stream().noneMatch(Thread::isAlive));
        assertThrows(EngineStoppedException.class, () -> engine.count(""));
    }

    @Test
    void stepsSurviveACloseAndTheDeathOfTheHost() throws Exception {
        var builder = builder().directory(folder).drain(Duration.ofSeconds(3));
        var begun = new Semaphore(0);
        var stopped = new Semaphore(0);
        var closing = new CountDownLatch(1);
        var mayEnd = new CountDownLatch(1);
        Engine first = builder.open();
        Step.Function<String, String> work = name -> {
            boolean isFirst = closing.getCount() > 0;
            begun.release();
            try {
                if (isFirst && name.equals("resumes")) {
                    Step.current().heartbeat("-half");
                    eventually(() -> {
                        Step.current().stopIfClosing();
                        return false;
                    });
                } else if (isFirst && name.equals("calls")) {
                    eventually(() -> first.count("") < 0);
                }
                if (isFirst && name.equals("fails")) {
                    closing.await();
                    throw new IOException("its pool is closed");
                }
                (name.equals("drains") ? closing : mayEnd).await();
                return name + Step.current().lastHeartbeat(String.class).orElse(isFirst ? "-first" : "");
            } catch (FuseeException swallowed) {
                closing.countDown();
                return "partial";
            } catch (InterruptedException e) {
                stopped.release();
                throw new IOException("a library's own error");
            }
        };
        String id;
        try (first) {
            id = start(
                            first,
                            ctx -> ctx.map(
                                    List.of("drains", "resumes", "stops", "calls", "fails"),
                                    5,
                                    name -> ctx.step(name, work, name)))
                    .id();
            begun.acquire(5);
        }
        first.onExit().join();
        stopped.acquire();
        try (Engine second = builder.open()) {
            begun.acquire(4);
            ProcessHandle.of(second.hostPid()).orElseThrow().destroyForcibly();
            assertThrows(EngineStoppedException.class, second.get(id)::result);
            assertInstanceOf(
                    EngineStoppedException.class,
                    assertThrows(CompletionException.class, second.onExit()::join)
                            .getCause());
            stopped.acquire(4);
        }
        mayEnd.countDown();
        try (Engine third = builder.open()) {
            assertEquals(
                    "[drains-first, resumes-half, stops, calls, fails]",
                    third.get(SCRIPT, id).result());
        }
    }

    @Test
    void aStepThatUsesItsWorkflowsContextRunsAgainAfterTheFix() {
        Run<String> run;
        try (Engine engine = builder().directory(folder).open()) {
            run = start(engine, ctx -> ctx.step("a", () -> ctx.uuid().toString()));
            contains(heldText(run), "EngineTest.java:");
            assertThrows(DirectoryLockedException.class, builder().directory(folder)::open);
        }
        SCRIPTS.put(run.id(), ctx -> ctx.step("a", () -> "fixed"));
        try (Engine engine = builder().directory(folder).open()) {
            assertEquals("fixed", engine.get(SCRIPT, run.id()).result());
        }
    }

    @Test
    void openSaysWhatIsWrong() {
        Map.of(
                        "fusee-bundle",
                                builder().command(folder.resolve("fusee").toString()),
                        "of Fusee 0.3.0; upgrade the host",
                                builder()
                                        .command(
                                                "sh",
                                                "-c",
                                                "echo '{\"type\":\"hello\",\"protocol\":1,\"version\":\"0.3.0\"}'; read line"),
                        "last words", builder().command("sh", "-c", "echo last words >&2"),
                        "no_such_setting", builder().setting("no_such_setting", 1),
                        "is abstract",
                                builder()
                                        .workflow(Workflow.of("bad", Runnable.class, Void.class), (ctx, input) -> null))
                .forEach((expected, builder) -> contains(assertThrows(EngineException.class, builder::open), expected));
    }

    @Test
    void aStepHasTheTraceAndTheHeadersOfItsStart() throws Exception {
        var propagator = new OpenTelemetryPropagator(
                OpenTelemetry.propagating(ContextPropagators.create(W3CTraceContextPropagator.getInstance())));
        String trace = "1234".repeat(8);
        Script script = ctx -> ctx.step(
                "a",
                () -> Span.current().getSpanContext().getTraceId()
                        + Step.current().headers().get("tenant"));
        try (Engine engine = builder().propagator(propagator).open()) {
            try (var scope = propagator.extract(Map.of("traceparent", "00-" + trace + "-1234123412341234-01"))) {
                assertEquals(trace + "null", start(engine, script).result());
                assertEquals(
                        trace + "ada",
                        start(engine, script, new StartOptions().withHeaders(Map.of("tenant", "ada")))
                                .result());
            }
            assertFalse(start(engine, script).result().contains(trace));
        }
    }

    static final class Extended extends RuntimeException {
        long code;
        String hint;
    }

    static final class Renamed extends RuntimeException {
        long number;
    }

    static final class Replaced extends RuntimeException {
        String reason;
    }

    @Test
    void aChangedExceptionClassKeepsItsBranchOrHoldsTheRun() {
        String id = register(ctx -> {
            try {
                return failWith(ctx, new Declined(7));
            } catch (RuntimeException e) {
                mark(ctx, "caught");
                return ctx.waitFor(POKE) + " " + ((Extended) e).code;
            }
        });
        try (Engine engine =
                builder().directory(folder).error("Declined", Declined.class).open()) {
            var run = engine.start(SCRIPT, id, 0);
            eventually(() -> marksOf(run).equals("caught"));
        }
        try (Engine engine =
                builder().directory(folder).error("Declined", Renamed.class).open()) {
            engine.get(id).signal(POKE, 1);
            contains(heldText(engine.get(SCRIPT, id)), "lacks its field number");
        }
        try (Engine engine =
                builder().directory(folder).error("Declined", Extended.class).open()) {
            assertEquals("1 7", engine.get(SCRIPT, id).result());
        }
    }

    @Test
    void anExceptionClassMayLoseOneFieldAndGainAnother() {
        String id = register(ctx -> {
            try {
                return failWith(ctx, new Declined(7));
            } catch (RuntimeException e) {
                mark(ctx, "caught");
                return ctx.waitFor(POKE) + " " + ((Replaced) e).reason;
            }
        });
        try (Engine engine =
                builder().directory(folder).error("Declined", Declined.class).open()) {
            var run = engine.start(SCRIPT, id, 0);
            eventually(() -> marksOf(run).equals("caught"));
        }
        try (Engine engine =
                builder().directory(folder).error("Declined", Replaced.class).open()) {
            engine.get(id).signal(POKE, 1);
            assertEquals("1 null", heldText(engine.get(SCRIPT, id)));
        }
    }

    @Test
    void anErrorDuringACloseCountsOnlyIfItIsFinal() throws Exception {
        var builder = builder().directory(folder).error("Declined", Declined.class);
        var begun = new Semaphore(0);
        var closing = new CountDownLatch(1);
        Step.Function<String, String> work = name -> {
            if (closing.getCount() == 0) {
                return "ran again";
            }
            begun.release();
            try {
                eventually(() -> {
                    if (name.equals("notices")) {
                        Step.current().stopIfClosing();
                    }
                    return closing.getCount() == 0;
                });
            } finally {
                closing.countDown();
            }
            throw name.equals("final") ? Step.nonRetryable(new Declined(1)) : new Declined(2);
        };
        String id = register(ctx -> ctx.map(List.of("notices", "registered", "final"), 3, name -> {
            try {
                return ctx.step(name, work, name);
            } catch (Declined e) {
                return e.code;
            }
        }));
        try (Engine engine = builder.open()) {
            engine.start(SCRIPT, id, 0);
            begun.acquire(3);
        }
        try (Engine engine = builder.open()) {
            assertEquals("[ran again, ran again, 1]", engine.get(SCRIPT, id).result());
        }
    }

    @Test
    void aFrameworkCanStopItsExecutorsFirstAndOpenTheEngineLate() throws Exception {
        var executor = Executors.newSingleThreadExecutor();
        executor.shutdown();
        var thread = new CompletableFuture<Thread>();
        String id = register(ctx -> ctx.step("a", () -> {
            thread.complete(Thread.currentThread());
            return executor.submit(() -> 0L).get();
        }));
        try (Engine engine = builder().directory(folder).open()) {
            engine.start(SCRIPT, id, 0);
            eventually(() -> thread.join().getState().name().endsWith("WAITING"));
        }
        try (Engine engine = builder().directory(folder).build()) {
            assertThrows(IllegalStateException.class, () -> engine.count(""));
            SCRIPTS.put(
                    id,
                    ctx -> ctx.step(
                            "a", () -> engine.get(ctx.info().id()).describe().ordinal()));
            assertEquals("1", engine.open().get(SCRIPT, id).result());
        }
    }

    @Test
    void busyVirtualThreadsHoldNoRun() {
        Script script = ctx -> Thread.currentThread().isVirtual();
        try (Engine engine = builder().platformThreads().open()) {
            assertEquals("false", start(engine, script).result());
        }
        try (Engine engine = builder().turnTimeout(Duration.ofMillis(500)).open()) {
            long end = System.nanoTime() + TimeUnit.SECONDS.toNanos(4);
            Runnable compute = () -> {
                while (System.nanoTime() < end) {
                    Thread.onSpinWait();
                }
            };
            for (int i = 0; i < Runtime.getRuntime().availableProcessors(); i++) {
                Thread.startVirtualThread(compute);
            }
            assertEquals("true", heldText(start(engine, script)));
        }
    }

    @Test
    void aQuickStepThatBlocksOnTheReadersThreadCanStillCallTheEngineAndBeCancelled() {
        var blocks = new CompletableFuture<Long>();
        try (Engine engine = builder().open()) {
            Step.Consumer<Integer> usuallyQuick = n -> {
                if (n % 100 == 0
                        && List.of(new Throwable().getStackTrace()).toString().contains("QuickSteps")) {
                    blocks.complete(engine.count(""));
                    new CountDownLatch(1).await();
                }
            };
            var run = start(engine, ctx -> {
                for (int n = 1; ; n++) {
                    ctx.run("quick", usuallyQuick, n);
                }
            });
            eventually(blocks::isDone);
            assertEquals("other", start(engine, ctx -> mark(ctx, "other")).result());
            run.cancel("");
            assertThrows(WorkflowCancelledException.class, run::result);
        }
    }
}
