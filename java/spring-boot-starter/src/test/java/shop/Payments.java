package shop;

import fusee.Engine;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Semaphore;
import org.slf4j.MDC;
import org.springframework.scheduling.concurrent.ThreadPoolTaskExecutor;
import org.springframework.stereotype.Component;

/** A step's bean that needs the engine and one of Spring's executors. A test can delay its charges. */
@Component
class Payments {
    final Semaphore begun = new Semaphore(0);
    final Map<Integer, CompletableFuture<Void>> delays = new ConcurrentHashMap<>();
    final Engine engine;
    private final ThreadPoolTaskExecutor executor;

    Payments(Engine engine, ThreadPoolTaskExecutor executor) {
        this.engine = engine;
        this.executor = executor;
    }

    String charge(int cents) throws Exception {
        begun.release();
        if (delays.containsKey(cents)) {
            delays.get(cents).get();
        }
        return executor.submit(() -> "payment-" + cents).get() + Objects.toString(MDC.get("tenant"), "");
    }
}
