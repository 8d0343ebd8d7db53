package fusee;

import fusee.report.BackfillResult;
import fusee.report.ScheduleInfo;
import fusee.report.ScheduleSummary;
import java.time.Instant;
import java.util.List;
import java.util.Optional;

/**
 * The calls for an engine's schedules.
 *
 * <pre>{@code
 * When mondays = When.cron("0 9 * * 1").withZone(ZoneId.of("Europe/Berlin"));
 * client.schedules().put("weekly-tea", List.of(mondays), CHECKOUT, order);
 * }</pre>
 */
public final class Schedules {
    private final Client client;

    Schedules(Client client) {
        this.client = client;
    }

    /** Creates or replaces a schedule that starts a workflow at some times. */
    public <I> void put(String name, List<When> when, Workflow<I, ?> workflow, I input, ScheduleOptions... options) {
        Message body = new Message().putAll(options).put("when", when);
        client.putInput(body, workflow, input);
        client.send(new Request("PUT", "schedules", name).body(body));
    }

    /** Returns all schedules. */
    public List<ScheduleSummary> list() {
        record Page(List<ScheduleSummary> schedules) {}
        return client.call(new Request("GET", "schedules"), Page.class).schedules;
    }

    /** Returns a schedule with its next times and its last runs. */
    public ScheduleInfo describe(String name) {
        return client.call(new Request("GET", "schedules", name), ScheduleInfo.class);
    }

    /** Has a schedule start nothing until {@link #resume}. */
    public void pause(String name, String reason) {
        client.send(new Request("POST", "schedules", name, "pause").reason(reason));
    }

    /** Lets a paused schedule go on. */
    public void resume(String name, String reason) {
        client.send(new Request("POST", "schedules", name, "resume").reason(reason));
    }

    /** Starts a run now. It returns the run's ID, unless the overlap policy has started none. */
    public Optional<String> trigger(String name, TriggerOptions... options) {
        return Optional.ofNullable(
                client.call(new Request("POST", "schedules", name, "trigger").body(new Message().putAll(options))).id);
    }

    /** Starts the runs of a schedule's times in a past period, which includes both ends. */
    public BackfillResult backfill(String name, Instant start, Instant end, TriggerOptions... options) {
        Message body = new Message().putAll(options).put("start", start).put("end", end);
        return client.call(new Request("POST", "schedules", name, "backfill").body(body), BackfillResult.class);
    }

    /** Deletes a schedule. */
    public void delete(String name, String reason) {
        client.send(new Request("DELETE", "schedules", name).reason(reason));
    }
}
