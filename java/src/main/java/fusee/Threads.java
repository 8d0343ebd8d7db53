package fusee;

import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.SynchronousQueue;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;

/** Makes the threads of a session. None inherits a thread-local value, which would belong to another request or run. */
final class Threads {
    private final ClassLoader loader = Thread.currentThread().getContextClassLoader();
    private final AtomicLong count = new AtomicLong();

    /** It is never shut down, because a step may outlive the host. The host bounds the number of attempts. */
    final ThreadPoolExecutor pool = new ThreadPoolExecutor(
            0,
            Integer.MAX_VALUE,
            10,
            TimeUnit.SECONDS,
            new SynchronousQueue<>(),
            code -> platform("fusee-" + count.incrementAndGet(), code));

    /** An endless loop on a virtual thread keeps a carrier, so after one blocked turn no more are put at risk. */
    volatile boolean avoidsVirtual;

    Thread platform(String name, Runnable code) {
        return unstarted(Thread.ofPlatform().daemon(), name, code);
    }

    /** Returns a new thread for workflow code, so that no run sees the thread-local values of another. */
    Thread forTask(String name, Runnable code) {
        return avoidsVirtual ? platform(name, code) : unstarted(Thread.ofVirtual(), name, code);
    }

    private Thread unstarted(Thread.Builder builder, String name, Runnable code) {
        Thread thread = builder.name(name).inheritInheritableThreadLocals(false).unstarted(code);
        thread.setContextClassLoader(loader);
        return thread;
    }

    void later(long millis, Runnable code) {
        CompletableFuture.delayedExecutor(millis, TimeUnit.MILLISECONDS, pool).execute(code);
    }

    /** Returns the unchecked form of an interruption, and keeps the thread's flag set. */
    static CancellationException interrupted(InterruptedException cause) {
        Thread.currentThread().interrupt();
        var error = new CancellationException("the thread was interrupted; its call may still take effect");
        error.initCause(cause);
        return error;
    }

    static void pause(long millis) {
        try {
            Thread.sleep(millis);
        } catch (InterruptedException e) {
            throw interrupted(e);
        }
    }

    /** Reports whether a future ends in time. An interruption does not end the wait. */
    static boolean endsWithin(CompletableFuture<?> future, long millis) {
        return future.handle((value, error) -> true)
                .completeOnTimeout(false, millis, TimeUnit.MILLISECONDS)
                .join();
    }
}
