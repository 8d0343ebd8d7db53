package fusee.spring;

import fusee.Engine;
import org.springframework.context.SmartLifecycle;

/** Opens the engine once all beans are ready, because it continues its runs at once. */
final class EngineLifecycle implements SmartLifecycle {
    /**
     * Spring starts the phases upwards, and stops them downwards. Requests need the engine, so this is below the web server
     * (2,048 under the default). Steps need Spring's executors, so it is above those (half of the default).
     */
    private static final int PHASE = DEFAULT_PHASE - 4096;

    private static final int EXIT_CODE = 70; // That of the setting on_stop.

    private final Engine engine;
    private final boolean exitsOnStop;
    private volatile boolean isRunning;

    EngineLifecycle(Engine engine, boolean exitsOnStop) {
        this.engine = engine;
        this.exitsOnStop = exitsOnStop;
    }

    @Override
    public void start() {
        engine.open();
        isRunning = true;
        engine.onExit().exceptionally(error -> {
            if (exitsOnStop && isRunning) {
                // This may be the starting thread, for which Spring's shutdown hook would wait.
                new Thread(() -> System.exit(EXIT_CODE), "fusee-exit").start();
            }
            return null;
        });
    }

    @Override
    public void stop() {
        isRunning = false;
        engine.close();
    }

    @Override
    public boolean isRunning() {
        return isRunning;
    }

    @Override
    public int getPhase() {
        return PHASE;
    }

    /** Spring's tests pause the contexts that they cache, but an engine opens only once. */
    @Override
    public boolean isPauseable() {
        return false;
    }
}
