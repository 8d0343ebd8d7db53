package fusee;

import fusee.errors.TimedOutException;
import java.time.Duration;
import java.time.temporal.ChronoUnit;
import java.util.concurrent.TimeUnit;

/** The time at which a caller stops waiting. All requests of one call share it. */
record Deadline(long began, long nanos) {
    static final Duration FOREVER = ChronoUnit.FOREVER.getDuration();
    static final Deadline NONE = after(FOREVER);

    static Deadline after(Duration timeout) {
        return new Deadline(System.nanoTime(), Math.max(0, TimeUnit.NANOSECONDS.convert(timeout)));
    }

    boolean isFinite() {
        return nanos != Long.MAX_VALUE;
    }

    /** Returns the time that the caller still wants to wait, or throws if there is none. */
    long nanosLeft() {
        long left = nanos - (System.nanoTime() - began);
        if (left <= 0) {
            throw timedOut();
        }
        return left;
    }

    static TimedOutException timedOut() {
        return new TimedOutException("the wait has timed out; the call may still take effect, and a run goes on", null);
    }
}
