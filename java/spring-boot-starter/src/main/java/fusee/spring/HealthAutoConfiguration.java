package fusee.spring;

import fusee.Engine;
import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.boot.autoconfigure.availability.ApplicationAvailabilityAutoConfiguration;
import org.springframework.boot.autoconfigure.condition.ConditionalOnBean;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingBean;
import org.springframework.boot.availability.ApplicationAvailability;
import org.springframework.boot.availability.AvailabilityState;
import org.springframework.boot.health.application.ReadinessStateHealthIndicator;
import org.springframework.boot.health.autoconfigure.contributor.ConditionalOnEnabledHealthIndicator;
import org.springframework.boot.health.contributor.Health;
import org.springframework.boot.health.contributor.HealthIndicator;
import org.springframework.context.annotation.Bean;

/** Tells the Actuator of Boot 4 whether the engine answers calls, and whether it should get traffic. */
@AutoConfiguration(
        after = {EngineAutoConfiguration.class, ApplicationAvailabilityAutoConfiguration.class},
        beforeName =
                "org.springframework.boot.health.autoconfigure.application.AvailabilityHealthContributorAutoConfiguration")
@ConditionalOnClass(HealthIndicator.class)
@ConditionalOnBean({EngineLifecycle.class, ApplicationAvailability.class})
@ConditionalOnEnabledHealthIndicator("fusee")
final class HealthAutoConfiguration {
    @Bean
    HealthIndicator fuseeHealthIndicator(Engine engine) {
        return () -> EngineHealth.errorOf(engine)
                .map(error -> Health.down().withDetail("error", error))
                .orElseGet(Health::up)
                .build();
    }

    /** This replaces Spring's bean, which the readiness group has by default. */
    @Bean
    @ConditionalOnMissingBean(name = "readinessStateHealthIndicator")
    ReadinessStateHealthIndicator readinessStateHealthIndicator(ApplicationAvailability application, Engine engine) {
        return new ReadinessStateHealthIndicator(application) {
            @Override
            protected AvailabilityState getState(ApplicationAvailability availability) {
                return EngineHealth.readinessOf(availability, engine);
            }
        };
    }
}
