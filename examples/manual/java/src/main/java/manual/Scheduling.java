package manual;

import fusee.Client;
import fusee.Context;
import fusee.Overlap;
import fusee.ScheduleOptions;
import fusee.When;
import fusee.Workflow;

import java.time.Duration;
import java.time.Instant;
import java.time.OffsetDateTime;
import java.time.ZoneId;
import java.time.ZoneOffset;
import java.util.List;

class Scheduling {
    // begin schedules/time
    static final Workflow<String, Void> SUMMARY = Workflow.of("summary", String.class, Void.class);

    static Void summary(Context ctx, String region) {
        OffsetDateTime when = ctx.info()
                .schedule()
                .map(Context.ScheduledStart::scheduledAt)
                .orElseGet(() -> ctx.now().atOffset(ZoneOffset.UTC));
        ctx.run("notify", Services::send, "sales in " + region + " up to " + when.toLocalDate());
        return null;
    }
    // end schedules/time

    static void nightly(Client engine) {
        // begin schedules/cron
        When nightly = When.cron("30 2 * * *").withZone(ZoneId.of("Europe/Berlin"));
        engine.schedules().put("nightly", List.of(nightly), SUMMARY, "eu");
        // end schedules/cron
    }

    static void hourly(Client engine) {
        // begin schedules/interval
        When hourly = When.every(Duration.ofHours(1));
        var options = new ScheduleOptions().withOverlap(Overlap.BUFFER_ALL);
        engine.schedules().put("hourly", List.of(hourly), SUMMARY, "us", options);
        // end schedules/interval
    }

    static void trigger(Client engine) {
        // begin schedules/trigger
        engine.schedules().trigger("nightly");
        // end schedules/trigger
    }

    static void backfill(Client engine, Instant first, Instant last) {
        // begin schedules/backfill
        engine.schedules().backfill("nightly", first, last);
        // end schedules/backfill
    }

    static void stop(Client engine) {
        // begin schedules/stop
        engine.schedules().pause("nightly", "the shop is closed");
        engine.schedules().delete("hourly", "nobody reads it");
        // end schedules/stop
    }
}
