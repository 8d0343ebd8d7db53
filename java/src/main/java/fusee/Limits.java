package fusee;

import fusee.report.LimitInfo;
import java.util.List;

/**
 * The calls that watch and change an engine's limits.
 *
 * <pre>{@code
 * // In the workflow:
 * ctx.step("charge", shop::charge, order.cents(), Limit.of("bank", 8));
 * // In a client:
 * client.limits().set(Limit.of("bank", 2), "the bank is slow");
 * }</pre>
 */
public final class Limits {
    private final Client client;

    Limits(Client client) {
        this.client = client;
    }

    /** Returns all limits. */
    public List<LimitInfo> list() {
        record Page(List<LimitInfo> limits) {}
        return client.call(new Request("GET", "limits"), Page.class).limits;
    }

    /** Changes a limit for all its keys, until {@link #reset}. */
    public void set(Limit limit, String reason) {
        if (limit.fields.containsKey("key")) {
            throw new IllegalArgumentException("a limit has one size for all keys, so pass it without a key");
        }
        Message body = new Message().putAll(limit).put("reason", reason);
        client.send(new Request("PUT", "limits", (String) body.fields.remove("name")).body(body));
    }

    /** Returns to the size in the code. */
    public void reset(String name, String reason) {
        client.send(new Request("POST", "limits", name, "reset").reason(reason));
    }
}
