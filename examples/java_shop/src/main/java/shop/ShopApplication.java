package shop;

import fusee.Engine;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.ApplicationListener;
import org.springframework.context.annotation.Bean;
import org.springframework.context.event.ContextClosedEvent;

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
        return Engine.builder().workflow(Checkout.WORKFLOW, checkout::run).open();
    }

    /** Closing the engine ends the open requests, for which the web server would otherwise wait. */
    @Bean
    ApplicationListener<ContextClosedEvent> closeEngineFirst(Engine engine) {
        return event -> engine.close();
    }
}
