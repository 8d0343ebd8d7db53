package fusee.tests;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import fusee.Context;
import fusee.Engine;
import fusee.FuseeException;
import fusee.Query;
import fusee.RunStream;
import fusee.Step;
import fusee.errors.ReadOnlyViolationException;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.function.Function;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestFactory;

class MistakesTest extends Scripts {
    @AutoClose
    static final Engine engine = builder().open();

    private static DynamicTest holds(String expected, Step.Consumer<Context> mistake) {
        return DynamicTest.dynamicTest(
                expected,
                () -> contains(
                        heldText(start(engine, ctx -> {
                            mistake.accept(ctx);
                            return ctx.waitFor(POKE);
                        })),
                        expected,
                        "MistakesTest.java:"));
    }

    private static boolean bug(String text) {
        throw new AssertionError(text);
    }

    @TestFactory
    List<DynamicTest> aMistakeHoldsOnlyItsRunAndNamesItsLine() {
        return List.of(
                holds(
                        "foreign thread",
                        ctx -> CompletableFuture.supplyAsync(() -> ctx.uuid()).join()),
                holds("a step or a foreign", ctx -> ctx.step("a", () -> ctx.uuid())),
                holds("a call of a client", ctx -> engine.count("")),
                holds("in the workflow", ctx -> bug("in the workflow")),
                holds("in a task", ctx -> ctx.fork(() -> bug("in a task"))),
                holds(
                        "For input string",
                        ctx -> ctx.await(() -> Integer.parseInt(ctx.info().id()) > 0)),
                holds("erased one of its types to List", ctx -> ctx.step("a", () -> List.of(1L))),
                holds("is abstract", ctx -> ctx.<Runnable>step("a", () -> null)),
                holds("surrogate", ctx -> ctx.write(RunStream.of("a", String.class), "\ud83d")),
                holds("NaN", ctx -> ctx.setSearch(java.util.Map.of("Mean", Double.NaN))),
                holds("without tasks", ctx -> ctx.race()),
                holds("in a predicate", ctx -> ctx.await(() -> ctx.now().equals(Instant.EPOCH))),
                holds("outside the function", ctx -> ctx.fork(() -> ctx.continueAsNew(SCRIPT, 1))),
                holds("after continueAsNew", ctx -> {
                    try {
                        ctx.continueAsNew(SCRIPT, 1);
                    } catch (Throwable e) {
                        ctx.run("refund", () -> {});
                    }
                }),
                holds("an earlier race", ctx -> {
                    var deadline = ctx.startSleep("", HOUR);
                    ctx.race(ctx.startStep("a", () -> 1), deadline);
                    ctx.race(ctx.startStep("a", () -> 1), deadline);
                }));
    }

    @Test
    void aQueryMayNotWaitOrBlock() {
        var query = Query.of("query", Boolean.class, String.class);
        var release = new CompletableFuture<String>();
        var run = start(engine, ctx -> {
            ctx.onQuery(query, blocks -> blocks ? release.join() : mark(ctx, "a"));
            return ctx.waitFor(POKE);
        });
        for (boolean blocks : List.of(false, true)) {
            var error = assertThrows(FuseeException.class, () -> run.query(query, blocks));
            var violation = FuseeException.find(error, ReadOnlyViolationException.class);
            assertTrue(violation.isPresent(), error::toString);
        }
        release.complete("late");
        run.signal(POKE, 1);
        assertEquals("1", run.result());
    }

    @Test
    void aRenamedRequiredFieldHoldsTheRunUntilItIsChangedBack() {
        record Before(long cents) {}
        record After(long amount) {}
        var run = start(engine, ctx -> ctx.step("quote", () -> new Before(5L)) + mark(ctx, "a") + bug("a bug"));
        contains(heldText(run), "a bug");
        SCRIPTS.put(run.id(), ctx -> ctx.step("quote", () -> new After(5L)) + mark(ctx, "a"));
        contains(heldText(run.retry()), "amount");
        SCRIPTS.put(run.id(), ctx -> ctx.step("quote", () -> new Before(6L)).cents + mark(ctx, "a"));
        assertEquals("5a", run.retry().result());
    }

    @Test
    void aLoopThatReplaysItsInputsInAnotherOrderPaysNobodyTwice() {
        var paid = new CopyOnWriteArrayList<String>();
        Function<List<String>, Script> payAll = accounts -> ctx -> {
            accounts.forEach(account -> ctx.run("pay", paid::add, account));
            return bug("the end");
        };
        var run = start(engine, payAll.apply(List.of("ada")));
        contains(heldText(run), "the end");
        SCRIPTS.put(run.id(), payAll.apply(List.of("bob", "ada")));
        heldText(run.retry());
        assertEquals("moved-input [ada]", run.describe().held() + " " + paid);
    }

    @Test
    void aLoopThatCatchesThrowableDoesNotSpinAfterAnEviction() {
        var run = start(engine, ctx -> {
            for (int errors = 0; errors < 1000; ) {
                try {
                    ctx.sleep(HOUR);
                } catch (Throwable e) {
                    errors++;
                }
            }
            return "";
        });
        eventually(() -> !run.describe().pending().isEmpty());
        run.terminate("");
        eventually(() -> logOf(run).toString().contains("[caught-eviction]"));
        contains(logOf(run), "catches Throwable", "MistakesTest.java:");
    }

    @Test
    void aRaceThatWouldDropTheSignalOfAFinishedForkHoldsTheRun() {
        Function<Boolean, Script> racesLate = forks -> ctx -> {
            var winner = ctx.fork(() -> 0);
            var loser = forks ? ctx.fork(() -> ctx.waitFor(POKE)) : ctx.startWait(POKE);
            ctx.await(loser::isDone);
            return ctx.race(winner, loser).get() + " " + ctx.waitFor(POKE, Duration.ZERO);
        };
        var run = start(engine, racesLate.apply(true));
        run.signal(POKE, 7);
        contains(heldText(run), "would drop the signal \"poke\"", "MistakesTest.java:");
        SCRIPTS.put(run.id(), racesLate.apply(false));
        assertEquals("0 Optional[7]", run.retry().result());
    }
}
