package fusee.tests;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import fusee.CancelledException;
import fusee.ChildOptions;
import fusee.ClosePolicy;
import fusee.Context;
import fusee.Run;
import fusee.Signal;
import fusee.Task;
import fusee.TestEngine;
import fusee.Update;
import fusee.errors.UpdateFailedException;
import fusee.errors.WorkflowCancelledException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Supplier;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;

class TasksTest extends Scripts {
    @AutoClose
    static final TestEngine engine = TestEngine.open(builder());

    private static Run<String> cancelled(Script script) {
        Run<String> run = start(engine, script);
        run.cancel("");
        return run;
    }

    private static Run<String> poked(Script script, int... values) {
        Run<String> run = start(engine, script);
        IntStream.of(values).forEach(value -> run.signal(POKE, value));
        return run;
    }

    private static <T> T thenMark(Context ctx, Supplier<T> code, String... names) {
        try {
            return code.get();
        } finally {
            Stream.of(names).forEach(name -> mark(ctx, name));
        }
    }

    private static Task<String> cleansUp(Context ctx, String... names) {
        return ctx.fork(() -> thenMark(ctx, () -> sleep(ctx) + sleep(ctx), names));
    }

    private static void endsCancelled(Run<?> run, String marks) {
        assertThrows(WorkflowCancelledException.class, run::result);
        assertEquals(marks, marksOf(run));
    }

    @Test
    void aMapKeepsItsLimitAndItsOrder() {
        var run = start(engine, ctx -> {
            Instant began = ctx.now();
            var results = ctx.map(List.of(5, 1, 3, 2), 2, hours -> {
                ctx.sleep(Duration.ofHours(hours));
                return hours;
            });
            return List.of(results, Duration.between(began, ctx.now()).toHours(), ctx.map(List.of(), 0, item -> item));
        });
        assertEquals("[[5, 1, 3, 2], 6, []]", run.result());
    }

    @Test
    void anExceptionInAMapWaitsForCleanupAndBeginsNoItem() {
        var run = start(
                engine,
                ctx -> thenMark(
                        ctx,
                        () -> ctx.map(
                                List.of(0, 1, 2),
                                2,
                                n -> n == 1
                                        ? failWith(ctx, new Declined(7))
                                        : thenMark(ctx, () -> sleep(ctx), "undo" + n)),
                        "after"));
        assertEquals(7, causeOf(run, Declined.class).code);
        assertEquals("undo0 after", marksOf(run));
    }

    @Test
    void aCancelledMapBeginsNoItemEvenIfItsFunctionSwallowsThat() {
        endsCancelled(
                cancelled(ctx -> thenMark(
                        ctx,
                        () -> ctx.map(List.of("a", "b"), 1, name -> {
                            try {
                                return mark(ctx, name) + sleep(ctx);
                            } catch (RuntimeException e) {
                                return "ignored";
                            }
                        }),
                        "undo")),
                "a undo");
    }

    @Test
    void aCancelledTaskThatHasNotBegunNeverDoes() {
        var run = start(engine, ctx -> {
            var begun = new AtomicBoolean();
            var task = ctx.fork(() -> begun.set(true));
            task.cancel();
            assertThrows(CancelledException.class, task::get);
            return begun;
        });
        assertEquals("false", run.result());
    }

    @Test
    void aTaskKeepsAResultThatPrecedesItsCancellation() {
        var run = start(engine, ctx -> {
            var step = ctx.startStep("charge", () -> 5);
            var task = ctx.fork(() -> {
                int paid = step.get();
                assertThrows(CancelledException.class, () -> mark(ctx, "next"));
                return paid + mark(ctx, "undo");
            });
            step.get();
            task.cancel();
            return task.get();
        });
        assertEquals("5undo", run.result());
    }

    @Test
    void aRunWaitsForTheCleanupOfALooseTaskWhichASecondCancelSpares() {
        endsCancelled(
                cancelled(ctx -> {
                    var task = cleansUp(ctx, "a", "b");
                    try {
                        ctx.sleep(Duration.ZERO); // The task then waits first, and is cleaning up at the call below.
                        return sleep(ctx);
                    } finally {
                        task.cancel();
                    }
                }),
                "a b");
    }

    @Test
    void aRaceWaitsForTheCleanupOfACancelledRun() {
        endsCancelled(
                cancelled(ctx -> thenMark(ctx, () -> ctx.race(cleansUp(ctx, "a"), ctx.startSleep("", HOUR)), "b")),
                "a b");
    }

    @Test
    void aLoserStopsEvenIfItWaitsForATaskOutsideTheRace() {
        var run = start(engine, ctx -> {
            var outside = ctx.fork(() -> sleep(ctx));
            ctx.race(ctx.fork(() -> mark(ctx, outside.get())), ctx.startStep("quick", () -> 1));
            return outside.get() + sleep(ctx);
        });
        assertEquals("sleptslept", run.result() + marksOf(run));
    }

    @Test
    void aSignalThatHasArrivedAndLostARaceGoesToTheNextWait() {
        var run = poked(
                ctx -> {
                    var tasks = List.of(ctx.startWait(POKE), ctx.startStep("a", () -> 1));
                    sleep(ctx);
                    return ctx.race(tasks).get() + " " + ctx.waitFor(POKE, Duration.ZERO);
                },
                7);
        assertEquals("1 Optional[7]", run.result());
    }

    @Test
    void aRaceOfTwoBufferedSignalsLosesNeither() {
        var run = poked(
                ctx -> sleep(ctx)
                        + ctx.race(ctx.startWait(POKE), ctx.startWait(POKE)).get()
                        + ctx.waitFor(POKE),
                1,
                2);
        assertEquals("slept12", run.result());
    }

    @Test
    void aCancelledWaitLeavesItsSignalToAHandler() {
        var run = poked(
                ctx -> {
                    var got = new ArrayList<Integer>();
                    var wait = ctx.startWait(POKE);
                    sleep(ctx);
                    wait.cancel();
                    ctx.onSignal(POKE, got::add);
                    sleep(ctx);
                    return got;
                },
                1,
                2);
        assertEquals("[1, 2]", run.result());
    }

    @Test
    void aSignalPassesThroughAPendingWaitToAHandlerThatCountsAsRunning() {
        var run = poked(
                ctx -> {
                    var first = ctx.startWait(POKE);
                    var second = ctx.startWait(POKE);
                    sleep(ctx);
                    first.cancel();
                    var got = new ArrayList<Object>(List.of(second.isDone()));
                    second.cancel();
                    ctx.onSignal(POKE, n -> got.add(mark(ctx, "a") + n));
                    ctx.await(ctx::handlersDone);
                    return got;
                },
                7);
        assertEquals("[true, a7]", run.result());
    }

    @Test
    void aShieldKeepsItsOutcomeAndTheNextOperationIsCancelled() {
        endsCancelled(
                cancelled(ctx -> {
                    String payment = ctx.shield(() -> sleep(ctx));
                    return thenMark(ctx, () -> mark(ctx, "ship"), "refund-" + payment);
                }),
                "refund-slept");
        endsCancelled(
                cancelled(ctx -> {
                    try {
                        return ctx.shield(() -> sleep(ctx) + failWith(ctx, new Declined(1)));
                    } catch (Declined e) {
                        return mark(ctx, "second card");
                    }
                }),
                "");
    }

    @Test
    void aCancelledRunDoesNotContinueAsNew() {
        endsCancelled(
                cancelled(ctx -> {
                    try {
                        return sleep(ctx);
                    } catch (RuntimeException swallowed) {
                        return ctx.continueAsNew(SCRIPT, 1);
                    }
                }),
                "");
    }

    @Test
    void aRunWaitsForTheCleanupOfAHandlersTask() {
        var run = poked(
                ctx -> {
                    var tasks = new ArrayList<Task<?>>();
                    ctx.onSignal(POKE, n -> tasks.add(cleansUp(ctx, "a", "b")));
                    sleep(ctx);
                    tasks.forEach(Task::cancel);
                    return "";
                },
                1);
        assertEquals("a b", run.result() + marksOf(run));
    }

    @Test
    void allWaitsForSubtasksAndReportsAFailedCleanup() {
        var run = cancelled(ctx -> thenMark(
                ctx,
                () -> ctx.all(List.of(ctx.fork(() -> {
                    cleansUp(ctx, "a", "b");
                    try {
                        return sleep(ctx);
                    } catch (CancelledException e) {
                        throw new Declined(3);
                    }
                }))),
                "after"));
        assertEquals(3, causeOf(run, Declined.class).code);
        assertEquals("a b after", marksOf(run));
    }

    @Test
    void anEmptySignalIsNoTimeoutAndAWrongOneStaysUnread() {
        var run = start(
                engine,
                ctx -> List.of(
                        ctx.waitFor(Signal.of("go"), HOUR), ctx.waitFor(POKE), ctx.waitFor(POKE, HOUR.negated())));
        run.signal(Signal.of("poke", String.class), "seven");
        run.signal(Signal.of("poke"));
        run.signal(POKE, 7);
        run.signal(Signal.of("go"));
        assertEquals("[Optional[VALUE], 7, Optional.empty]", run.result());
    }

    @Test
    void theNextRunGetsTheSignalsThatItsInputLacks() {
        var other = Signal.of("other", Integer.class);
        var run = poked(
                ctx -> {
                    var got = new ArrayList<Integer>();
                    ctx.onSignal(POKE, got::add);
                    var wait = ctx.startWait(other);
                    ctx.fork(() -> ctx.shield(() -> sleep(ctx) + sleep(ctx)));
                    sleep(ctx);
                    return ctx.info().ordinal() > 1 ? got + " " + wait.get() : ctx.continueAsNew(SCRIPT, 1);
                },
                1);
        run.signal(other, 5);
        engine.skip(Duration.ofMinutes(90));
        run.signal(POKE, 10);
        assertEquals("[10] 5", run.result());
    }

    @Test
    void aContinuationNeedsNoReturnPassesCatchBlocksAndKeepsItsChild() {
        String child = register(Scripts::sleep);
        var run = start(engine, ctx -> {
            try {
                if (ctx.info().ordinal() == 1) {
                    ctx.startChild(SCRIPT, child, 0).awaitStart();
                    ctx.continueAsNew(SCRIPT, 1);
                }
                return ctx.getChild(SCRIPT, child).get() + ctx.info().ordinal();
            } catch (Exception e) {
                return mark(ctx, "refund");
            }
        });
        assertEquals("slept2", run.result());
    }

    @Test
    void anEvictionPerformsNoStepAndLogsNothing() {
        try (var lenient = TestEngine.open(builder().strict(false))) {
            var run = start(lenient, ctx -> {
                ctx.fork(() -> ctx.run("loose", () -> {
                    ctx.logger().log(Level.INFO, "stepping");
                    throw new Declined(1);
                }));
                ctx.fork(() -> ctx.await(() -> false));
                try {
                    ctx.logger().log(Level.INFO, "waiting {0}", 1);
                    return sleep(ctx);
                } finally {
                    ctx.logger().log(Level.INFO, "leaving");
                    mark(ctx, "release");
                }
            });
            lenient.crash();
            lenient.skip(Duration.ofMinutes(1));
            assertEquals(0, lenient.calls("release", Void.class).size());
            assertEquals("slept", run.result());
            assertEquals(1, lenient.calls("release", Void.class).size());
            contains(logOf(run), "waiting 1", "stepping", "leaving", "has not called its get", "before 1 of its tasks");
            assertEquals(5, logOf(run).size());
        }
    }

    @Test
    void theSubtasksOfAFailedOrCancelledTaskEndFirst() {
        var run = start(
                engine,
                ctx -> thenMark(
                        ctx,
                        () -> ctx.map(List.of(1), 1, n -> {
                            cleansUp(ctx, "a", "b");
                            return failWith(ctx, new Declined(1));
                        }),
                        "undo"));
        causeOf(run, Declined.class);
        assertEquals("a b undo", marksOf(run));
        endsCancelled(
                cancelled(ctx -> thenMark(
                        ctx,
                        ctx.fork(() -> {
                            cleansUp(ctx, "a", "b");
                            return sleep(ctx);
                        })::get,
                        "undo")),
                "a b undo");
    }

    @Test
    void anEarlierCancelledTaskDoesNotUseUpTheRunsCancellation() {
        endsCancelled(
                cancelled(ctx -> {
                    var timer = ctx.startSleep("", HOUR);
                    timer.cancel();
                    ctx.shield(() -> sleep(ctx));
                    assertThrows(CancelledException.class, timer::get);
                    return mark(ctx, "ship");
                }),
                "");
    }

    @Test
    void anAbandonedChildThatNoTaskAwaitsSurvivesACancellation() {
        String child = register(Scripts::sleep);
        endsCancelled(
                cancelled(ctx -> {
                    ctx.startChild(SCRIPT, child, 0, new ChildOptions().withClosePolicy(ClosePolicy.ABANDON))
                            .awaitStart();
                    return sleep(ctx);
                }),
                "");
        assertEquals("slept", engine.get(SCRIPT, child).result());
    }

    @Test
    void aCancelledMapKeepsItsResultsIfAllHaveArrived() {
        endsCancelled(
                cancelled(ctx -> {
                    var paid = ctx.map(List.of(1, 2), 2, n -> ctx.shield(() -> sleep(ctx) + n));
                    return thenMark(ctx, () -> sleep(ctx), paid.get(0), paid.get(1));
                }),
                "slept1 slept2");
    }

    @Test
    void aCancelledWorkflowThatWaitsForItsHandlersCancelsOnlyThoseThatCannotEnd() {
        var approve = Update.of("approve", Void.class, Boolean.class);
        var run = poked(
                ctx -> {
                    ctx.onSignal(POKE, n -> {
                        mark(ctx, sleep(ctx));
                        thenMark(ctx, () -> ctx.waitFor(Signal.of("never")), "undo");
                    });
                    ctx.onUpdate(approve, none -> {
                        ctx.await(() -> false);
                        return true;
                    });
                    try {
                        return sleep(ctx);
                    } finally {
                        ctx.await(ctx::handlersDone);
                        mark(ctx, "after");
                    }
                },
                1);
        var update = run.startUpdate(approve, null, null);
        run.cancel("");
        endsCancelled(run, "slept undo after");
        assertThrows(UpdateFailedException.class, update::result);
    }

    @Test
    void aCancelledWorkflowThatWaitsForSomethingElseSparesItsHandlers() {
        var go = Signal.of("go");
        var run = poked(
                ctx -> {
                    var got = new ArrayList<Object>();
                    ctx.onSignal(POKE, n -> got.add(ctx.waitFor(go)));
                    try {
                        return sleep(ctx);
                    } finally {
                        ctx.await(() -> !got.isEmpty());
                        mark(ctx, "after");
                    }
                },
                1);
        run.cancel("");
        engine.skip(HOUR);
        run.signal(go);
        endsCancelled(run, "after");
    }

    @Test
    void aFailedRunWaitsForTheForksThatItHasCancelledAndNamesTheOthers() {
        try (var real = builder().open()) {
            var run = start(real, ctx -> {
                var kept = cleansUp(ctx, "undo");
                ctx.fork(() -> ctx.await(() -> false));
                try {
                    return failWith(ctx, new Declined(1));
                } finally {
                    kept.cancel();
                }
            });
            causeOf(run, Declined.class);
            assertEquals("undo", marksOf(run));
            eventually(() -> logOf(run).toString().contains("[cancelled-tasks]"));
            contains(logOf(run), "before 1 of its tasks, which wait at TasksTest.java:");
        }
    }

    @Test
    void codeCanWaitForTheCleanupOfAChildThatHasLostARace() {
        String child = register(ctx -> {
            try {
                return sleep(ctx) + sleep(ctx);
            } finally {
                sleep(ctx);
            }
        });
        var run = start(engine, ctx -> {
            Instant began = ctx.now();
            ctx.race(ctx.startChild(SCRIPT, child, 0), ctx.startSleep("", HOUR));
            long afterRace = Duration.between(began, ctx.now()).toHours();
            try {
                return ctx.getChild(SCRIPT, child).get();
            } catch (WorkflowCancelledException e) {
                return afterRace + " " + Duration.between(began, ctx.now()).toHours();
            }
        });
        assertEquals("1 2", run.result());
    }

    @Test
    void theFunctionOfACancelledMapCanCollectWhatMustBeUndone() {
        endsCancelled(
                cancelled(ctx -> {
                    var paid = new ArrayList<String>();
                    try {
                        return ctx.map(List.of(1, 2, 3), 2, n -> paid.add(ctx.shield(() -> sleep(ctx) + n)));
                    } finally {
                        paid.forEach(payment -> mark(ctx, payment));
                    }
                }),
                "slept1 slept2");
    }

    @Test
    void aRunWaitsForTheHandlerOfASignalThatWasGivenBack() {
        var run = poked(
                ctx -> {
                    var wait = ctx.startWait(POKE);
                    sleep(ctx);
                    wait.cancel();
                    ctx.onSignal(POKE, n -> mark(ctx, sleep(ctx)));
                    return "";
                },
                1);
        assertEquals("slept", run.result() + marksOf(run));
    }

    @Test
    void aSignalThatAPredicateHasReadDoesNotArriveAgain() {
        var run = poked(
                ctx -> {
                    if (ctx.info().ordinal() > 1) {
                        return ctx.waitFor(POKE, HOUR);
                    }
                    var wait = ctx.startWait(POKE);
                    ctx.await(() -> wait.isDone() && wait.get() == 1);
                    return ctx.continueAsNew(SCRIPT, 1);
                },
                1);
        assertEquals("Optional.empty", run.result());
    }

    @Test
    void whatAFailedHandlerLeavesBehindIsLoggedAlsoInAReplay() {
        var book = Update.of("book", Void.class, String.class);
        try (var lenient = TestEngine.open(builder().strict(false))) {
            var run = start(lenient, ctx -> {
                ctx.onSignal(POKE, n -> {
                    throw new Declined(n);
                });
                ctx.onUpdate(book, none -> {
                    cleansUp(ctx);
                    throw new Declined(2);
                });
                return sleep(ctx);
            });
            run.signal(POKE, 1);
            assertThrows(UpdateFailedException.class, () -> run.update(book, null));
            lenient.crash();
            run.result();
            contains(logOf(run), "[signal-handler-failed]", "[handler-fails-on-replay]", "forked go on");
        }
    }

    @Test
    void aStubMayReturnNull() {
        engine.stub("look-up", Void.class, none -> null);
        assertEquals(
                "null", start(engine, ctx -> ctx.step("look-up", () -> "found")).result());
    }
}
