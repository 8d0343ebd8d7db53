package fusee;

import fusee.errors.TimedOutException;
import java.time.Duration;
import java.time.temporal.ChronoUnit;
import java.util.function.Function;

/**
 * An update whose handler has begun.
 *
 * @param <R> the type of its result
 */
public final class AcceptedUpdate<R> {
    private final String id;
    private final Function<Duration, R> result;

    AcceptedUpdate(String id, Function<Duration, R> result) {
        this.id = id;
        this.result = result;
    }

    /** Returns the update's ID, for {@link Run#getUpdate}. */
    public String id() {
        return id;
    }

    /** Waits for the end of the handler. */
    public R result() {
        return result(ChronoUnit.FOREVER.getDuration());
    }

    /** Waits for a limited time, and then throws a {@link TimedOutException}. The handler goes on. */
    public R result(Duration timeout) {
        return result.apply(timeout);
    }
}
