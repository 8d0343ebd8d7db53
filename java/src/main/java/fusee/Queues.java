package fusee;

import fusee.report.QueueInfo;
import java.util.List;

/**
 * The calls that watch and change an engine's queues.
 *
 * <pre>{@code
 * builder.queue(RunQueue.of("orders").withConcurrency(8).withConcurrencyPerKey(1));
 * // Once the engine is open:
 * client.start(CHECKOUT, "order-7", order, new StartOptions().withQueue("orders").withQueueKey("acme"));
 * client.queues().set(RunQueue.of("orders").withConcurrency(2), "the database is slow");
 * }</pre>
 */
public final class Queues {
    private final Client client;

    Queues(Client client) {
        this.client = client;
    }

    /** Returns all queues. */
    public List<QueueInfo> list() {
        record Page(List<QueueInfo> queues) {}
        return client.call(new Request("GET", "queues"), Page.class).queues;
    }

    /** Changes the bounds that are set in the argument, until {@link #reset}. */
    public void set(RunQueue queue, String reason) {
        Message body = new Message().putAll(queue).put("reason", reason);
        client.send(new Request("PUT", "queues", (String) body.fields.remove("name")).body(body));
    }

    /** Returns to the bounds in the code. */
    public void reset(String name, String reason) {
        client.send(new Request("POST", "queues", name, "reset").reason(reason));
    }

    /** Has a queue admit no run until {@link #resume}. */
    public void pause(String name, String reason) {
        client.send(new Request("POST", "queues", name, "pause").reason(reason));
    }

    /** Lets a paused queue go on. */
    public void resume(String name, String reason) {
        client.send(new Request("POST", "queues", name, "resume").reason(reason));
    }
}
