package fusee.conformance;

import fusee.ApplicationException;
import fusee.Completion;
import fusee.NonRetryable;
import fusee.RunStream;
import fusee.Step;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Semaphore;
import tools.jackson.databind.JsonNode;

/** The functions of steps, and what the request {@code look} reports of them. */
final class Steps {
    static final RunStream<JsonNode> OUT = RunStream.of("out", JsonNode.class);
    static final Map<String, String> RUNNING = new ConcurrentHashMap<>();
    static final Map<String, List<String>> TOKENS = new ConcurrentHashMap<>();

    private static final Map<String, Semaphore> FINISHERS = new ConcurrentHashMap<>();

    static final class Declined extends RuntimeException {
        Declined(String text) {
            super(text);
        }
    }

    static final class Refused extends RuntimeException implements NonRetryable {
        Refused(String text) {
            super(text);
        }
    }

    private Steps() {}

    static void finish(String key) {
        RUNNING.remove(key);
        Optional.ofNullable(FINISHERS.remove(key)).ifPresent(Semaphore::release);
    }

    static JsonNode run(Fields plan, JsonNode input) throws InterruptedException {
        Step step = Step.current();
        if (plan.has("beats")) {
            step.heartbeat(plan.get("beats"));
        }
        plan.get("writes").forEach(item -> step.write(OUT, item));
        if (plan.has("ends")) {
            awaitEnd(plan, step.key());
        }
        failAsPlanned(plan);
        if (plan.is("echoes")) {
            return Fields.json(Arrays.asList(
                    step.key(),
                    step.attempt(),
                    input,
                    step.lastHeartbeat(JsonNode.class).orElse(null),
                    step.headers()));
        }
        return plan.get(plan.has("returns") ? "returns" : "name");
    }

    private static void awaitEnd(Fields plan, String key) throws InterruptedException {
        var finished = new Semaphore(0);
        if (!plan.text("ends").equals("on_stop")) {
            FINISHERS.put(key, finished);
            RUNNING.put(key, plan.text("name"));
        }
        try {
            finished.acquire();
        } catch (InterruptedException e) {
            if (!plan.text("ends").equals("only_on_finish")) {
                finish(key);
                throw e;
            }
            RUNNING.computeIfPresent(key, (same, name) -> name + " (stopping)");
            finished.acquire();
        }
    }

    private static void failAsPlanned(Fields plan) {
        int attempt = Step.current().attempt();
        if (attempt > plan.number("fails")) {
            return;
        }
        if (plan.has("retry_after")) {
            throw Step.retryAfter(
                    new ApplicationException("RetryAfter", "retry after " + plan.text("retry_after")),
                    plan.duration("retry_after"));
        }
        String text = "attempt " + attempt + " of " + plan.text("name");
        throw plan.is("is_final") ? new Refused(text) : new Declined(text);
    }

    static void handOut(Fields plan, Completion completion) {
        failAsPlanned(plan);
        TOKENS.put(Step.current().key(), List.of(plan.text("name"), completion.token()));
    }
}
