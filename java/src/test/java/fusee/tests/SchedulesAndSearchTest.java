package fusee.tests;

import static org.junit.jupiter.api.Assertions.assertEquals;

import fusee.Engine;
import fusee.Run;
import fusee.ScheduleOptions;
import fusee.Schedules;
import fusee.StartOptions;
import fusee.TriggerOptions;
import fusee.When;
import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** The headers and the repeats of a schedule, and code that reads its own search attributes. */
class SchedulesAndSearchTest extends Scripts {
    private static final StartOptions NEW = new StartOptions().withSearch(Map.of("Stage", "new", "Paid", false));

    @Test
    void aScheduleGivesItsHeadersToABackfillAndToItsRepeat() {
        Instant day = Instant.parse("2024-05-01T00:00:00Z");
        List<String> ids = List.of("export@" + day, "export@" + day + "-repeat-1");
        ids.forEach(id -> SCRIPTS.put(id, ctx -> ctx.info().headers()));
        try (Engine engine = builder().open()) {
            Schedules schedules = engine.schedules();
            var options = new ScheduleOptions()
                    .withHeaders(Map.of("tenantId", "acme"))
                    .withPaused(true);
            schedules.put("export", List.of(When.every(Duration.ofDays(1))), SCRIPT, 0, options);

            List<Long> accepted = Stream.of(false, false, true)
                    .map(new TriggerOptions()::withRepeat)
                    .map(repeat ->
                            schedules.backfill("export", day, day, repeat).accepted())
                    .toList();

            assertEquals(List.of(1L, 0L, 1L), accepted);
            eventually(() -> schedules.describe("export").recentIds().equals(ids));
            ids.forEach(
                    id -> assertEquals("{tenantId=acme}", engine.get(SCRIPT, id).result()));
        }
    }

    private static Script staged(String stage, BlockingQueue<List<?>> reads) {
        return ctx -> {
            String first = ctx.getSearch("Stage", String.class).orElseThrow();
            Instant due = Instant.parse("2026-06-01T07:00:00.0000025Z");
            ctx.setSearch(Map.of("Stage", stage, "Due", due, "Tags", List.of("a"), "Count", 5, "Total", 1e10));
            ctx.setSearch(Collections.singletonMap("Paid", null));
            reads.add(Stream.concat(
                            Stream.of(first),
                            Stream.of("Stage", "Due", "Tags", "Count", "Total", "Paid")
                                    .map(name ->
                                            ctx.getSearch(name, Object.class).orElse("none")))
                    .toList());
            ctx.waitFor(POKE);
            ctx.setSearch(Map.of("Stage", "done"));
            return ctx.getSearch("Stage", String.class).orElseThrow();
        };
    }

    @Test
    void aReplayReadsTheRecordedSearchAttributes(@TempDir Path folder) throws Exception {
        var reads = new LinkedBlockingQueue<List<?>>();
        Instant due = Instant.parse("2026-06-01T07:00:00.000003Z");
        List<?> expected = List.of("new", "packed", due, List.of("a"), 5L, 1e10, "none");
        String id;
        try (Engine engine = builder().directory(folder).open()) {
            Run<String> run = start(engine, staged("packed", reads), NEW);
            eventually(() -> !run.describe().pending().isEmpty());
            assertEquals(expected, reads.take());
            id = run.id();
        }

        SCRIPTS.put(id, staged("boxed", reads));
        try (Engine engine = builder().directory(folder).open()) {
            Run<String> run = engine.get(SCRIPT, id);
            run.signal(POKE, 1);

            assertEquals("done", run.result());
            assertEquals(expected, reads.take());
        }
    }

    @Test
    void aSearchAttributeOfAnotherTypeHoldsTheRun() {
        try (Engine engine = builder().open()) {
            Run<String> run = start(engine, ctx -> ctx.getSearch("Stage", Long.class), NEW);

            contains(heldText(run), "the search attribute \"Stage\"", "it is a String, not a Long");
        }
    }
}
