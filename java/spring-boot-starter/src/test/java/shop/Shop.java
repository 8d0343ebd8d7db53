package shop;

import fusee.RunQueue;
import fusee.spring.EngineCustomizer;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.annotation.Bean;

/** The application of docs/integrate/spring-boot.md. */
@SpringBootApplication(proxyBeanMethods = false)
public class Shop {
    public static void main(String[] args) {
        SpringApplication.run(Shop.class, args);
    }

    @Bean
    EngineCustomizer reports() {
        return builder -> builder.queue(RunQueue.of("reports").withConcurrency(2));
    }
}
