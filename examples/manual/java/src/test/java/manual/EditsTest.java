package manual;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import fusee.Context;
import fusee.Engine;
import fusee.Retry;
import fusee.Run;
import fusee.Signal;
import fusee.StartOptions;
import fusee.Update;
import fusee.Workflow;
import fusee.WorkflowOptions;
import fusee.errors.DirectoryRefusedException;
import fusee.report.RunInfo;

import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Function;
import java.util.function.Predicate;

/**
 * The table of edits in the guide is true. The SDK's DeploysTest has the rows on the time, a map's
 * limit, a new result and an error's class, and its MistakesTest has that on a moved input.
 */
@Timeout(300)
class EditsTest {
    private static final Workflow<String, String> EDITED =
            Workflow.of("edited", String.class, String.class);
    private static final Workflow<Boolean, Boolean> ECHO =
            Workflow.of("echo", Boolean.class, Boolean.class);
    private static final Signal<Signal.Empty> GO = Signal.of("go");
    private static final Update<Integer, Integer> ADD =
            Update.of("add", Integer.class, Integer.class);
    private static final String HELD = "nondeterminism";

    /** The code of a run up to the deploy, and its result or its hold after the deploy. */
    private record Edit(String outcome, Function<Context, Object> code) {}

    record OldCustomer(String name) {}

    @TempDir
    Path folder;

    private static Map<String, Edit> edits(boolean isNew) {
        var edits = new TreeMap<String, Edit>();
        var retry = Retry.attempts(isNew ? 3 : 1);
        edits.put("step-body", new Edit("false", ctx -> ctx.step("work", () -> isNew, retry)));
        edits.put("between", new Edit("20", ctx -> ctx.step("work", () -> 2) * (isNew ? 10 : 1)));
        edits.put("step-input", new Edit("false", ctx -> ctx.step("work", it -> it, isNew)));
        edits.put("child-input", new Edit("false", ctx -> ctx.child(ECHO, "child", isNew)));
        edits.put("sleep", new Edit("true", ctx -> {
            var sleep = ctx.startSleep("long", isNew ? Duration.ofMillis(1) : Duration.ofDays(1));
            ctx.waitFor(GO);
            return ctx.race(sleep, ctx.startSleep("short", Duration.ofMillis(10))) != sleep;
        }));
        edits.put(
                "field",
                new Edit(
                        "Customer[name=old, phone=null]",
                        ctx -> isNew
                                ? ctx.step("load", () -> new Values.Customer("new", "1"))
                                : ctx.step("load", () -> new OldCustomer("old"))));
        edits.put("handlers", new Edit("a", ctx -> {
            if (isNew) {
                ctx.onSignal(Messages.ADDED, item -> {});
                ctx.onUpdate(ADD, amount -> amount);
                ctx.onQuery(Messages.STAGE, () -> "new");
            }
            return steps(ctx, "a");
        }));
        edits.put("update-validator", new Edit("5", ctx -> total(ctx, isNew, 1)));
        edits.put("update-handler", new Edit(HELD, ctx -> total(ctx, false, isNew ? 0 : 1)));
        edits.put("later-step", new Edit("ab", ctx -> {
            ctx.waitFor(GO);
            return steps(ctx, isNew ? "ab" : "a");
        }));
        for (String names : List.of("acb", "b", "ba", "ac")) {
            edits.put("ab-to-" + names, new Edit(HELD, ctx -> steps(ctx, isNew ? names : "ab")));
        }
        edits.put("task-order", new Edit("[b=a, a=b]", ctx -> {
            var names = isNew ? List.of("b", "a") : List.of("a", "b");
            return ctx.map(names, 2, name -> name + "=" + ctx.step("name", () -> name));
        }));
        edits.put("version", new Edit("no-code", ctx -> steps(ctx, "a")));
        return edits;
    }

    private static String steps(Context ctx, String names) {
        names.chars().forEach(name -> ctx.run(Character.toString(name), () -> {}));
        return names;
    }

    private static AtomicInteger total(Context ctx, boolean rejects, int divisor) {
        var total = new AtomicInteger();
        ctx.onUpdate(ADD, amount -> total.addAndGet(amount / divisor), amount -> !rejects);
        return total;
    }

    private Engine.Builder build(boolean isNew) {
        return Engine.builder().directory(folder).setting("build", isNew ? "new" : "old");
    }

    private Engine openWithEdits(boolean isNew) {
        Workflow.Code<String, String> code = (ctx, edit) -> {
            Object result = edits(isNew).get(edit).code().apply(ctx);
            ctx.waitFor(GO);
            return result.toString();
        };
        return build(isNew)
                .workflow(ECHO, (ctx, value) -> value)
                .workflow(EDITED, code)
                .workflow(EDITED, code, new WorkflowOptions().withVersion(isNew ? "3" : "2"))
                .open();
    }

    private static RunInfo until(Run<?> run, Predicate<RunInfo> condition) throws Exception {
        while (true) {
            RunInfo info = run.describe();
            if (condition.test(info)) {
                return info;
            }
            Thread.sleep(10);
        }
    }

    private static void untilPending(Run<?> run, String kind) throws Exception {
        until(run, info -> info.pending().stream().anyMatch(one -> one.kind().equals(kind)));
    }

    @Test
    void eachEditHasTheEffectOfItsRow() throws Exception {
        try (Engine engine = openWithEdits(false)) {
            for (String id : edits(false).keySet()) {
                var run = engine.start(
                        EDITED,
                        id,
                        id,
                        new StartOptions().withVersion(id.equals("version") ? "2" : "1"));
                untilPending(run, "wait");
                if (id.startsWith("update")) {
                    run.update(ADD, 5);
                }
            }
        }
        try (Engine engine = openWithEdits(true)) {
            for (var edit : edits(true).entrySet()) {
                var run = engine.get(EDITED, edit.getKey());
                run.signal(GO);
                if (Set.of("sleep", "later-step").contains(run.id())) { // These wait twice.
                    run.signal(GO);
                }
                String held = until(run, info -> info.held() != null || info.closedAt() != null)
                        .held();
                assertEquals(
                        edit.getValue().outcome(), held == null ? run.result() : held, run.id());
            }
        }
    }

    @Test
    void theDeployCheckJudgesTheExamples() throws Exception {
        try (Engine engine =
                build(false).workflow(ChangingCode.ORDER, ChangingCode::order1).open()) {
            untilPending(engine.start(ChangingCode.ORDER, "old", "tea"), "sleep");
        }
        try (Engine engine = ChangingCode.openEngine(folder)) {
            assertEquals(
                    "shipped tea",
                    ChangingCode.placeOrder(engine, "second", "tea").result());
        }
        deploy("renamed", ChangingCode::renamed).close();
        assertThrows(DirectoryRefusedException.class, () -> deploy("early", ChangingCode::retired));
        try (Engine engine = deploy("patched", ChangingCode::patched)) {
            untilPending(engine.start(ChangingCode.ORDER, "patched", "tea"), "sleep");
            engine.get("old").terminate("it has skipped the branch");
        }
        deploy("retired", ChangingCode::retired).close();
    }

    private Engine deploy(String name, Workflow.Code<String, String> code) {
        return build(true)
                .setting("build", name)
                .deployCheck(true)
                .workflow(ChangingCode.ORDER, code)
                .open();
    }
}
