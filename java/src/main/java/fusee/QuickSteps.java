package fusee;

import java.util.concurrent.atomic.AtomicLongArray;
import java.util.concurrent.atomic.AtomicReference;
import java.util.concurrent.locks.LockSupport;

/**
 * Lets the thread that reads the host's lines run quick steps itself, because waking another thread would cost more than
 * such a step.
 *
 * <p>Each call of a step earns its name an allowance, and spends the time that it takes. A step counts as quick while its
 * name has a positive balance. If it blocks after all, a guard gives the reading to another thread after about one tick. The
 * step must then earn that time back, so on average it delays the reading by about the allowance.
 */
final class QuickSteps {
    private static final long ALLOWANCE_NANOS = 100_000;
    private static final long TICK_NANOS = 5_000_000;

    /** This lets a quick step survive a short pause of its thread. The guard allows a call as long. */
    private static final long BALANCE_NANOS_MAX = 10 * ALLOWANCE_NANOS;

    /** An application may make up names without end, so names with the same hash share a balance. */
    private final AtomicLongArray balances = new AtomicLongArray(1024);

    private record Call(String name, long began) {}

    /** The step that the reader is running. Whoever clears this decides which thread reads next. */
    private final AtomicReference<Call> running = new AtomicReference<>();

    private final Runnable replaceReader;
    private final Thread guard;
    private volatile boolean wasUsed;
    private volatile boolean isGuardAsleep;
    private volatile boolean hasEnded;

    QuickSteps(Threads threads, Runnable replaceReader) {
        this.replaceReader = replaceReader;
        guard = threads.platform("fusee-reader-guard", this::guard);
        guard.start();
    }

    boolean isQuick(String name) {
        return balances.get(indexOf(name)) > 0;
    }

    /** Notes how long a call has taken, on any thread. */
    void note(String name, long nanos) {
        balances.accumulateAndGet(
                indexOf(name),
                ALLOWANCE_NANOS - nanos,
                (balance, change) -> Math.clamp(balance + change, -TICK_NANOS, BALANCE_NANOS_MAX));
    }

    private int indexOf(String name) {
        return Math.floorMod(name.hashCode(), balances.length());
    }

    /** Runs an attempt on the reader's thread. Returns false if another thread has become the reader meanwhile. */
    boolean run(String name, Runnable attempt) {
        var call = new Call(name, System.nanoTime());
        running.set(call);
        wasUsed = true;
        if (isGuardAsleep) {
            LockSupport.unpark(guard);
        }
        try {
            attempt.run();
        } catch (RuntimeException | Error e) { // The application's logger may have thrown. It must not end the reading.
            Thread.currentThread().getUncaughtExceptionHandler().uncaughtException(Thread.currentThread(), e);
        }
        return running.compareAndSet(call, null);
    }

    private void guard() {
        while (!hasEnded) {
            wasUsed = false;
            LockSupport.parkNanos(Thread.interrupted() ? 0 : TICK_NANOS);
            Call call = running.get();
            if (call == null) {
                isGuardAsleep = true;
                if (!wasUsed && !hasEnded) {
                    LockSupport.park();
                }
                isGuardAsleep = false;
            } else if (System.nanoTime() - call.began > BALANCE_NANOS_MAX && running.compareAndSet(call, null)) {
                balances.set(indexOf(call.name), -TICK_NANOS); // Its other calls must not block the next reader too.
                replaceReader.run();
            }
        }
    }

    void end() {
        hasEnded = true;
        LockSupport.unpark(guard);
    }
}
