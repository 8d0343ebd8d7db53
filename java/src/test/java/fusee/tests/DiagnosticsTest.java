package fusee.tests;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import fusee.CancelledException;
import fusee.Context;
import fusee.DiagnosticAction;
import fusee.Engine;
import fusee.Run;
import fusee.Signal;
import fusee.Task;
import fusee.TestEngine;
import fusee.Update;
import fusee.Workflow;
import fusee.errors.ConfigException;
import fusee.errors.PayloadMismatchException;
import fusee.errors.UpdateFailedException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class DiagnosticsTest extends Scripts {
    private static final List<String> HOST_LOG = new CopyOnWriteArrayList<>();

    @AutoClose
    static final Engine strict = builder()
            .diagnostic("inexact-error-copy", DiagnosticAction.ERROR)
            .diagnostic("handlers-at-continue", DiagnosticAction.WARN)
            .turnTimeout(Duration.ofMillis(500))
            .hostLog(HOST_LOG::add)
            .open();

    @TempDir
    Path folder;

    record Approval(boolean isApproved, String note) {}

    record NewerApproval(boolean isApproved, String channel) {}

    record RenamedApproval(boolean accepted, String note) {}

    static final class Unstorable extends RuntimeException {
        final Runnable retry = () -> {};
    }

    static final class SlowTables {
        static final String VALUE = load();

        private SlowTables() {}

        private static String load() {
            try {
                Thread.sleep(1500);
                return "loaded";
            } catch (InterruptedException e) {
                throw new IllegalStateException(e);
            }
        }
    }

    private static String forgetsAFailure(Context ctx) {
        var task = ctx.fork(() -> Integer.parseInt("none"));
        ctx.await(task::isDone);
        return mark(ctx, "done");
    }

    private static void awaitLine(Run<?> run, String code) {
        eventually(() -> logOf(run).stream().anyMatch(line -> line.endsWith("[" + code + "]")));
    }

    @Test
    void strictHoldsARunUntilTheSettingIsRelaxed() {
        String id = register(DiagnosticsTest::forgetsAFailure);
        try (Engine engine = builder().directory(folder).open()) {
            contains(heldText(engine.start(SCRIPT, id, 0)), "has not called its get()", "unawaited-failure");
        }
        try (Engine engine = builder().directory(folder).strict(false).open()) {
            Run<String> run = engine.get(SCRIPT, id);
            assertEquals("done done", run.result() + " " + marksOf(run));
            awaitLine(run, "unawaited-failure");
        }
    }

    @Test
    void theEndOfAWorkflowOrAnUpdateReportsTheWorkThatItLeaves() {
        try (TestEngine engine = TestEngine.open(builder().strict(false))) {
            Run<String> abandoning = start(
                    engine,
                    ctx -> ctx.startVoidStep("slow", () -> engine.skip(HOUR)).isDone());
            abandoning.result();
            awaitLine(abandoning, "abandoned-steps");

            Run<String> late = start(engine, ctx -> {
                ctx.sleep(HOUR);
                ctx.onSignal(POKE, value -> {});
                return "done";
            });
            late.signal(POKE, 1);
            late.result();
            awaitLine(late, "late-signal-handler");

            var change = Update.of("change", Integer.class, Integer.class);
            Run<String> forking = start(engine, ctx -> {
                ctx.onUpdate(change, value -> {
                    ctx.fork(() -> sleep(ctx));
                    throw new IllegalStateException("no");
                });
                return ctx.waitFor(POKE);
            });
            assertThrows(UpdateFailedException.class, () -> forking.update(change, 1));
            awaitLine(forking, "forks-of-failed-update");
        }
    }

    @Test
    void aHandlerThatStillRunsAtAContinuationIsReported() {
        var rounds = Workflow.of("rounds", Integer.class, String.class);
        var builder = builder().workflow(rounds, (ctx, round) -> {
            if (round > 0) {
                return "done";
            }
            ctx.onSignal(POKE, value -> sleep(ctx));
            ctx.await(() -> !ctx.handlersDone());
            return ctx.continueAsNew(rounds, 1);
        });
        try (TestEngine engine = TestEngine.open(builder.strict(false))) {
            Run<String> run = engine.start(rounds, "busy-handler", 0);
            run.signal(POKE, 1);
            assertEquals("done", run.result());
            awaitLine(run, "handlers-at-continue");
        }
    }

    @Test
    void theHostReportsABlockedProgram() {
        var lines = new CopyOnWriteArrayList<String>();
        var builder = builder().setting("blocked_after", "50ms").hostLog(lines::add);
        try (Engine engine = builder.open()) {
            Run<String> run = start(engine, ctx -> {
                eventually(() -> lines.toString().contains("[blocked-program]"));
                return "released";
            });
            assertEquals("released", heldText(run));
        }
    }

    @Test
    void aStepThatOutlivesItsEngineIsReported() {
        var mayEnd = new CompletableFuture<Void>();
        var calls = new AtomicInteger();
        try (Engine engine = builder().setting("drain", "1ms").open()) {
            start(engine, ctx -> {
                ctx.run("hang", () -> {
                    calls.incrementAndGet();
                    mayEnd.join();
                });
                return "done";
            });
            eventually(() -> calls.get() > 0);
        } finally {
            mayEnd.complete(null);
        }
        contains(LOG, "[step-outlives-engine]");
    }

    /** It needs a process of its own, because it sets the level of the log. */
    public static final class Quiet {
        private static final java.util.logging.Logger LOGGER = java.util.logging.Logger.getLogger("quiet");

        private Quiet() {}

        /** Returns in the turn in which a task has called a step. */
        private static String leavesATask(Context ctx) {
            ctx.fork(() -> mark(ctx, "b"));
            return ctx.fork(() -> "done").get();
        }

        public static void main(String[] level) {
            LOGGER.setLevel(java.util.logging.Level.parse(level[0]));
            var builder = Engine.builder().inMemory().strict(false).logger(System.getLogger(LOGGER.getName()));
            builder.workflow(SCRIPT, (ctx, none) -> leavesATask(ctx));
            try (Engine engine = builder.open()) {
                engine.start(SCRIPT, "run", 0).result();
            }
        }
    }

    @Test
    void standardErrorGetsAWarningOnceAtEachLevelOfTheLogger() throws Exception {
        for (String level : List.of("SEVERE", "WARNING")) {
            String text = output(0, new ProcessBuilder(java("", Quiet.class.getName(), level)));
            assertEquals(
                    1,
                    text.lines()
                            .filter(line -> line.endsWith("[unfinished-tasks]"))
                            .count(),
                    text);
        }
    }

    @Test
    void theDefaultBuildIsADigestOfTheClassPath() {
        Run<String> run = start(strict, ctx -> mark(ctx, "a"));
        run.result();
        assertEquals(8, run.describe().build().length());
    }

    @Test
    void theActionOfACodeOutranksStrictAlsoInATestEngine() {
        var ignoring = builder()
                .strict(true)
                .diagnostic("unawaited-failure", DiagnosticAction.IGNORE)
                .diagnostic("unused-stub", DiagnosticAction.IGNORE);
        try (var engine = TestEngine.open(ignoring)) {
            engine.stub("spare", Void.class, none -> 1);
            Run<String> run = start(engine, DiagnosticsTest::forgetsAFailure);
            assertEquals("done []", run.result() + " " + logOf(run));
        }
        assertEquals(
                List.of(),
                LOG.stream().filter(line -> line.contains("\"spare\"")).toList());
        var misspelt = builder().diagnostic("no-such-code", DiagnosticAction.WARN);
        contains(assertThrows(ConfigException.class, misspelt::open), "no-such-code");
    }

    @Test
    void aLeftoverTaskThatOnlyWaitsHoldsNoRun() {
        Run<String> run = start(strict, ctx -> ctx.fork(() -> sleep(ctx)).isDone());
        assertEquals("false", run.result());
        awaitLine(run, "cancelled-tasks");
    }

    @Test
    void lostWorkHoldsItsRun() {
        Map.<String, Script>of(
                        "unfinished-tasks", Quiet::leavesATask,
                        "second-wait",
                                ctx -> {
                                    ctx.first(List.of(ctx.startWait(POKE), ctx.fork(() -> 0)));
                                    return ctx.waitFor(POKE);
                                },
                        "inexact-error-copy", ctx -> failWith(ctx, new Unstorable()),
                        "forgotten-wait",
                                ctx -> {
                                    ctx.startWait(POKE);
                                    return ctx.waitFor(Signal.of("end"));
                                })
                .forEach((code, script) -> {
                    Run<String> run = start(strict, script);
                    run.signal(POKE, 1);
                    run.signal(Signal.of("end"));
                    contains(heldText(run), code);
                });
    }

    @Test
    void whatACorrectProgramMayDoIsOnlyAWarningUnderStrict() {
        Run<String> run = start(strict, ctx -> {
            var first = ctx.startWait(POKE);
            return ctx.waitFor(POKE) - first.get();
        });
        List.of(1, 5).forEach(value -> run.signal(POKE, value));
        assertEquals("4", heldText(run));
        awaitLine(run, "second-wait");
        eventually(() -> HOST_LOG.containsAll(logOf(run)));
    }

    @Test
    void theLosersOfARaceGiveNoWarning() {
        Run<String> run = start(strict, ctx -> {
            var winner = ctx.fork(() -> "won");
            var failing = ctx.fork(() -> Integer.parseInt("none"));
            var wait = ctx.startWait(POKE);
            ctx.waitFor(Signal.of("end"));
            return ctx.race(winner, failing, wait, ctx.startSleep("", HOUR)).get();
        });
        run.signal(POKE, 1);
        run.signal(Signal.of("end"), null);
        assertEquals("won []", heldText(run) + " " + logOf(run));
    }

    @Test
    void aLoserOfFirstMayFailBeforeTheWorkflowsEnd() {
        var hasLost = new CountDownLatch(1);
        Run<String> run = start(strict, ctx -> {
            var loser = failsAfter(ctx, hasLost);
            ctx.first(loser, ctx.fork(() -> "won"));
            hasLost.countDown();
            ctx.await(loser::isDone);
            return "done";
        });
        assertEquals("done []", heldText(run) + " " + logOf(run));
    }

    @Test
    void onlyALoserOfFirstMayFailAfterTheWorkflowsEnd() {
        for (boolean loses : List.of(true, false)) {
            var hasEnded = new CountDownLatch(1);
            Run<String> run = start(strict, ctx -> {
                var late = failsAfter(ctx, hasEnded);
                var quick = ctx.startVoidStep("quick", () -> {});
                ctx.first(loses ? List.of(late, quick) : List.of(quick));
                hasEnded.countDown();
                return "done";
            });
            contains(heldText(run), loses ? "done" : "has failed after the workflow's end");
        }
    }

    @Test
    void theIgnoredFailureOfAWinnerOrOfALosersCleanupHoldsItsRun() {
        Run<String> winner = start(
                strict,
                ctx -> ctx.first(ctx.fork(() -> Integer.parseInt("none"))).isDone());
        contains(heldText(winner), "unawaited-failure");
        Run<String> cleanup = start(strict, ctx -> {
            var loser = ctx.fork(() -> {
                try {
                    return sleep(ctx);
                } catch (CancelledException e) {
                    throw new Declined(1);
                }
            });
            ctx.first(loser, ctx.fork(() -> "won"));
            loser.cancel();
            ctx.await(loser::isDone);
            return "done";
        });
        contains(heldText(cleanup), "unawaited-failure");
    }

    private static Task<Void> failsAfter(Context ctx, CountDownLatch latch) {
        return ctx.startVoidStep("late", () -> {
            latch.await();
            throw new Declined(1);
        });
    }

    @Test
    void aSignalWithAnAddedFieldIsReadAndOneWithoutARequiredFieldIsRefused() {
        Script script = ctx -> ctx.waitFor(Signal.of("approval", Approval.class));
        Run<String> newer = start(strict, script);
        newer.signal(Signal.of("approval", NewerApproval.class), new NewerApproval(true, "web"));
        assertEquals(new Approval(true, null) + " []", heldText(newer) + " " + logOf(newer));
        Run<String> renamed = start(strict, script);
        eventually(() -> !renamed.describe().pending().isEmpty());
        var refusal = assertThrows(
                PayloadMismatchException.class,
                () -> renamed.signal(Signal.of("approval", RenamedApproval.class), new RenamedApproval(true, "")));
        contains(refusal, "unreadable-signal", "isApproved");
    }

    @Test
    void aReplayTestReportsALikelyRename() throws Exception {
        record Before(String by, String note) {}
        record After(String by, String comment) {}
        String id = register(ctx -> ctx.step("ask", () -> new Before("ann", "yes")) != null);
        try (Engine engine = builder().directory(folder.resolve("data")).open()) {
            engine.start(SCRIPT, id, 0).result();
        }
        Path export = folder.resolve("export");
        fusee("export", export, "--dir", folder.resolve("data"));
        SCRIPTS.put(id, ctx -> ctx.step("ask", () -> new After("ann", "yes")) != null);
        TestEngine.replay(builder().strict(false), export);
        contains(
                LOG.stream().filter(line -> line.contains(id)).toList(),
                "lacks the key \"comment\" and has the unknown key \"note\"",
                "[likely-rename]");
        contains(assertThrows(AssertionError.class, () -> TestEngine.replay(builder(), export)), "likely-rename");
    }

    @Test
    void aSlowTurnIsTriedAgainAndHoldsOnlyIfItStaysSlow() {
        var tries = new AtomicInteger();
        Run<String> once = start(strict, ctx -> {
            new CountDownLatch(tries.incrementAndGet() == 1 ? 1 : 0).await();
            return "done";
        });
        assertEquals("done", heldText(once));
        awaitLine(once, "slow-turn");
        assertEquals("loaded", heldText(start(strict, ctx -> SlowTables.VALUE)));
        Run<String> always = start(strict, ctx -> {
            new CountDownLatch(1).await();
            return "never";
        });
        contains(heldText(always), "blocks every run", "DiagnosticsTest.java:");
    }
}
