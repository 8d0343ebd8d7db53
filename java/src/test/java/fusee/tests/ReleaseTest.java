package fusee.tests;

import static org.junit.jupiter.api.Assertions.assertEquals;

import fusee.Context;
import fusee.Engine;
import fusee.Run;
import fusee.Signal;
import fusee.Workflow;
import fusee.errors.EncodeException;
import java.nio.file.Path;
import java.sql.Timestamp;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.Date;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.stream.Stream;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.Parameter;
import org.junit.jupiter.params.ParameterizedClass;
import org.junit.jupiter.params.provider.ValueSource;
import tools.jackson.databind.PropertyNamingStrategies;
import tools.jackson.databind.annotation.JsonNaming;

/** This SDK continues the runs of each release, which {@code tests/compat/record_sdk_runs.py} has stored. */
@Tag("slow")
@ParameterizedClass
@ValueSource(strings = {ReleaseTest.FIRST, "0.5.0", "0.6.0"})
class ReleaseTest extends Scripts {
    /** Release 0.4.0 held runs, refused values and skipped signals that the later ones accept. */
    static final String FIRST = "0.4.0";

    private static final Workflow<String, String> KEPT = Workflow.of("kept", String.class, String.class);
    private static final Signal<Approval> APPROVAL = Signal.of("approval", Approval.class);
    private static final Signal<NewerApproval> NEWER = Signal.of("approval", NewerApproval.class);

    private static final Workflow<Double, String> SINK = Workflow.of("sink", Double.class, String.class);
    private static final Signal<Double> MEAN = Signal.of("mean", Double.class);

    @Parameter
    String release;

    record Row(Object any, Date time, Optional<String> note) {}

    record Approval(String by, String note) {}

    record NewerApproval(String by, String channel) {}

    /** The releases ignore this annotation. */
    @JsonNaming(PropertyNamingStrategies.SnakeCaseStrategy.class)
    record Order(String couponCode) {}

    /** Its {@code main} leaves the runs. That runs on a release's classes, so it uses only what they have. */
    public static final class Program {
        private Program() {}

        static String run(Context ctx, String kind) {
            var results = new ArrayList<Object>();
            switch (kind) {
                case "captures" -> List.of("tea", "cup").forEach(item -> results.add(ctx.step("pack", () -> item)));
                case "held" ->
                    List.of(List.of(1, 2), List.of(3))
                            .forEach(rows -> results.add(ctx.step("copy", () -> rows.size())));
                case "stale" -> {
                    var first = ctx.startWait(APPROVAL);
                    ctx.waitFor(Signal.of("expire"));
                    first.cancel();
                    mark(ctx, "expired");
                }
                case "values" -> {
                    results.add(passValues(ctx, "before"));
                    ctx.waitFor(Signal.of("upgraded"));
                    results.add(passValues(ctx, "after"));
                }
                case "named" -> {
                    Order order = ctx.step("load", () -> new Order("SPRING"));
                    results.add(ctx.step("use", Order::couponCode, order));
                }
                default -> {}
            }
            return results + " " + ctx.waitFor(APPROVAL).by();
        }

        /** Returns how many calls have refused their input. Release 0.4.0 accepts only the first. */
        @SuppressWarnings("NullOptional")
        static int passValues(Context ctx, String id) {
            var child = ctx.startChild(SINK, id, 1.0);
            child.awaitStart();
            var calls = new ArrayList<Runnable>();
            Stream.of(
                            new Row(1, new Timestamp(1), null),
                            new Row(1, Timestamp.valueOf("2020-01-02 03:04:05.123456"), null),
                            new Row(1L, null, null),
                            new Row(Map.of(1, 2), null, null),
                            new Row(new TreeMap<String, String>(Comparator.reverseOrder()), null, null),
                            new Row(new TreeSet<String>(Comparator.reverseOrder()), null, null))
                    .forEach(row -> calls.add(() -> ctx.step("save", (Row any) -> "saved", row)));
            calls.add(() -> ctx.startChild(SINK, id + "-nan", Double.NaN).awaitStart());
            calls.add(() -> child.signal(MEAN, Double.NaN));
            calls.add(() -> ctx.signal(id, MEAN, Double.NaN));
            int refused = 0;
            for (Runnable call : calls) {
                try {
                    call.run();
                } catch (EncodeException e) {
                    refused += ctx.step("report", (String text) -> 1, e.getMessage());
                }
            }
            mark(ctx, id);
            return refused;
        }

        static Engine.Builder builder(Path data) {
            return Engine.builder()
                    .directory(data)
                    .workflow(KEPT, Program::run)
                    .workflow(SINK, (ctx, mean) -> ctx.waitFor(APPROVAL).by());
        }

        static void leaveAStaleSignal(Engine engine, String id) {
            Run<String> run = engine.start(KEPT, id, "stale");
            run.signal(NEWER, new NewerApproval("stale", "web"));
            run.signal(Signal.of("expire"));
            eventually(() -> marksOf(run).equals("expired"));
        }

        public static void main(String[] args) {
            try (Engine engine = builder(Path.of(args[0])).open()) {
                Run<String> open = engine.start(KEPT, "released-captures", "captures");
                eventually(() -> open.journal().size() == 3);
                Run<String> named = engine.start(KEPT, "released-named", "named");
                eventually(() -> named.journal().size() == 3);
                Run<String> held = engine.start(KEPT, "released-held", "held");
                if (args[1].equals(FIRST)) {
                    contains(open.journal().get(0), "captured");
                    contains(heldText(held), "differ only in");
                } else {
                    eventually(() -> held.journal().size() == 3);
                }
                Run<String> values = engine.start(KEPT, "released-values", "values");
                eventually(() -> marksOf(values).contains("before"));
                leaveAStaleSignal(engine, "released-stale");
                engine.start(KEPT, "released-waiting", "waiting").signal(NEWER, new NewerApproval("ann", "web"));
            }
        }
    }

    private static String approve(Run<String> run) {
        run.signal(APPROVAL, new Approval("bob", null));
        return run.result(Duration.ofMinutes(1));
    }

    /** A later release reads the signal, and gives it to the next wait when the first one is cancelled. */
    private void checkTheStaleSignal(Run<String> run) {
        if (release.equals(FIRST)) {
            assertEquals("[] bob", approve(run));
        } else {
            assertEquals("[] stale", run.result(Duration.ofMinutes(1)));
        }
    }

    @Test
    void theRunsOfTheReleaseGoOn(@TempDir Path folder) throws Exception {
        String archive = "../tests/compat/fixtures/sdks/java-" + release + ".tar.xz";
        output(0, new ProcessBuilder("tar", "-xf", archive, "-C", folder.toString()));
        Path data = folder.resolve("data");
        try (Engine engine = Program.builder(data).open()) {
            assertEquals("[tea, cup] bob", approve(engine.get(KEPT, "released-captures")));
            assertEquals("[SPRING] bob", approve(engine.get(KEPT, "released-named")));
            assertEquals(List.of(), logOf(engine.get("released-named")));
            Run<String> held = engine.get(KEPT, "released-held");
            assertEquals("[2, 1] bob", approve(release.equals(FIRST) ? held.retry() : held));
            checkTheStaleSignal(engine.get(KEPT, "released-stale"));
            assertEquals("[] ann", heldText(engine.get(KEPT, "released-waiting")));
            assertEquals(List.of(), logOf(engine.get("released-captures")));
            Run<String> values = engine.get(KEPT, "released-values");
            values.signal(Signal.of("upgraded"));
            eventually(() -> marksOf(values).contains("after"));
        }
        try (Engine engine = Program.builder(data).open()) {
            assertEquals(
                    release.equals(FIRST) ? "[8, 0] bob" : "[0, 0] bob", approve(engine.get(KEPT, "released-values")));
        }
    }
}
