package fusee.tests;

import static org.junit.jupiter.api.Assertions.assertEquals;

import fusee.Engine;
import fusee.FuseeException;
import fusee.RemoteStep;
import fusee.Retry;
import fusee.Serving;
import fusee.Signal;
import fusee.Task;
import fusee.TestEngine;
import fusee.Workflow;
import fusee.errors.EncodeException;
import fusee.errors.RetriesExhaustedException;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import org.junit.jupiter.api.Test;

/** What applications do that come from other engines. */
class ApplicationsTest extends Scripts {
    private static final RemoteStep<RetriesExhaustedException, String> REMOTE =
            RemoteStep.of("far", "remote", RetriesExhaustedException.class, String.class);

    record Post(long id, RuntimeException error) {}

    record Exact(RetriesExhaustedException error) {}

    private static String describe(Throwable error) {
        return error == null
                ? "none"
                : error.getClass().getSimpleName()
                        + FuseeException.find(error, Declined.class)
                                .map(it -> " " + it.code)
                                .orElse("");
    }

    private static String describePost(Post post) {
        return post.id() + " " + describe(post.error());
    }

    @Test
    void aStepGetsACaughtException() {
        TestEngine.forSeeds(builder(), TestEngine.Faults.crashes(0.3), 3, engine -> {
            engine.serve(Serving.pools("far").step(REMOTE, ApplicationsTest::describe));
            engine.stub("stubbed", Post.class, ApplicationsTest::describePost);
            var run = start(engine, ctx -> {
                try {
                    return failWith(ctx, new Declined(51), Retry.attempts(2));
                } catch (RetriesExhaustedException e) {
                    return List.of(
                            ctx.step("alone", ApplicationsTest::describe, e),
                            ctx.step("checked", ApplicationsTest::describe, new IOException("not posted", e)),
                            ctx.step("plain", ApplicationsTest::describe, new IllegalStateException("no")),
                            ctx.step(REMOTE, e),
                            ctx.step(
                                    "field", ApplicationsTest::describePost, new Post(7, new IllegalStateException(e))),
                            ctx.step("stubbed", ApplicationsTest::describePost, new Post(8, new Declined(5))),
                            ctx.step("absent", (Exact exact) -> describe(exact.error()), new Exact(null)));
                }
            });
            assertEquals(
                    "[RetriesExhaustedException 51, IOException 51, IllegalStateException, RetriesExhaustedException 51, 7 IllegalStateException 51, 8 Declined 5, none]",
                    run.result());
        });
    }

    @Test
    void aRunBelowFormatLevel8StillRefusesAnException() {
        String filter = "\"$0\" \"$@\" | sed -u -E 's/\"format_level\":[0-9]+/\"format_level\":7/'";
        try (Engine engine = builder().command("sh", "-c", filter, FUSEE).open()) {
            var run = start(
                    engine, ctx -> ctx.step("mark", ApplicationsTest::describePost, new Post(1, new Declined(5))));
            causeOf(run, EncodeException.class);
        }
    }

    @Test
    void theMessagesNameTheLineToWrite() {
        var other = Workflow.of("other", int.class, String.class);
        var rounds = Workflow.of("rounds", int.class, String.class);
        var changed = Signal.of("changed");
        try (Engine engine = builder()
                .strict(false)
                .workflow(other, (ctx, input) -> "other")
                .workflow(rounds, (ctx, round) -> {
                    Task<Integer> task = ctx.fork(() -> round + 1);
                    return round == 0 ? ctx.continueAsNew(rounds, task.get()) : "round " + task.get();
                })
                .open()) {
            contains(
                    heldText(start(engine, ctx -> ctx.continueAsNew(other, 1))),
                    "only as its own",
                    "return ctx.child(");
            assertEquals(
                    "other",
                    start(engine, ctx -> ctx.child(other, ctx.info().id() + "-next", 1))
                            .result());

            var forked = start(
                    engine, ctx -> ctx.fork(() -> ctx.continueAsNew(SCRIPT, 1)).get());
            contains(heldText(forked), "in a fork or a handler", "return ctx.continueAsNew(FLOW, task.get())");
            assertEquals("round 2", engine.start(rounds, "rounds", 0).result());

            for (boolean waits : List.of(true, false)) {
                String id = register(ctx -> {
                    boolean[] isDirty = {false};
                    ctx.onSignal(changed, none -> isDirty[0] = true);
                    if (waits) {
                        ctx.sleep(Duration.ZERO);
                    }
                    return isDirty[0];
                });
                var run = engine.signalWithStart(SCRIPT, id, 0, changed, Signal.Empty.VALUE);
                assertEquals(String.valueOf(waits), run.result());
                if (!waits) {
                    eventually(() -> logOf(run).toString().contains("ctx.sleep(Duration.ZERO)"));
                }
            }
        }
    }
}
