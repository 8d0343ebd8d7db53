package shop;

import fusee.DiagnosticAction;
import fusee.Engine;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.SmartLifecycle;
import org.springframework.context.annotation.Bean;
import org.springframework.context.event.ContextClosedEvent;
import org.springframework.context.event.EventListener;
import org.springframework.core.Ordered;
import org.springframework.core.annotation.Order;

/** Serves a checkout. The configuration makes it standalone, a replica of a group, or a worker. */
@SpringBootApplication(proxyBeanMethods = false)
public class ShopApplication {
    public static void main(String[] args) {
        try (var application = SpringApplication.run(ShopApplication.class, args)) {
            // If the host dies, this throws. The JVM then exits with 1, and the service manager restarts both.
            application.getBean(Engine.class).onExit().join();
        }
    }

    /** Without a directory, the engine reads fusee.toml and the FUSEE_* variables. */
    @Bean
    Engine engine(Checkout checkout) {
        return Engine.builder()
                .strict(true)
                .diagnostic("start-input-differs", DiagnosticAction.IGNORE) // The shop answers such an order with 409.
                .workflow(Checkout.WORKFLOW, checkout::run)
                .build();
    }

    /** Recovered steps run at once, so the engine opens after all beans are ready, and before the web server. */
    @Bean
    SmartLifecycle openEngine(Engine engine) {
        return new SmartLifecycle() {
            private volatile boolean isRunning;

            @Override
            public void start() {
                engine.open();
                isRunning = true;
            }

            @Override
            public void stop() {
                engine.close();
                isRunning = false;
            }

            @Override
            public boolean isRunning() {
                return isRunning;
            }

            @Override
            public int getPhase() {
                return 0;
            }
        };
    }

    /** Steps drain while Spring's executors still work. The close also ends the requests that wait for results. */
    @EventListener
    @Order(Ordered.HIGHEST_PRECEDENCE)
    void closeEngineFirst(ContextClosedEvent event) {
        event.getApplicationContext().getBean(Engine.class).close();
    }
}
