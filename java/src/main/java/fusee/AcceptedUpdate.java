package fusee;

import fusee.errors.TimedOutException;
import java.time.Duration;
import java.util.function.Function;

/**
 * An update whose handler has begun.
 *
 * @param <R> the type of its result
 */
public final class AcceptedUpdate<R> {
    private final String id;
    private final Duration clientTimeout;
    final Function<Deadline, R> result;

    AcceptedUpdate(String id, Duration clientTimeout, Function<Deadline, R> result) {
        this.id = id;
        this.clientTimeout = clientTimeout;
        this.result = result;
    }

    /** Returns the update's ID, for {@link Run#getUpdate}. */
    public String id() {
        return id;
    }

    /** Waits for the end of the handler. */
    public R result() {
        return result(clientTimeout);
    }

    /** Waits for a limited time, and then throws a {@link TimedOutException}. The handler goes on. */
    public R result(Duration timeout) {
        return result.apply(Deadline.after(timeout));
    }
}
