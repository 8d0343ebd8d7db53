package fusee.spring;

import fusee.Engine;
import org.springframework.boot.actuate.autoconfigure.health.ConditionalOnEnabledHealthIndicator;
import org.springframework.boot.actuate.availability.ReadinessStateHealthIndicator;
import org.springframework.boot.actuate.health.Health;
import org.springframework.boot.actuate.health.HealthIndicator;
import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.boot.autoconfigure.availability.ApplicationAvailabilityAutoConfiguration;
import org.springframework.boot.autoconfigure.condition.ConditionalOnBean;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingBean;
import org.springframework.boot.availability.ApplicationAvailability;
import org.springframework.boot.availability.AvailabilityState;
import org.springframework.context.annotation.Bean;

/** Like {@link HealthAutoConfiguration}, for the classes that Actuator has in Boot 3. */
@AutoConfiguration(
        after = {EngineAutoConfiguration.class, ApplicationAvailabilityAutoConfiguration.class},
        beforeName =
                "org.springframework.boot.actuate.autoconfigure.availability.AvailabilityHealthContributorAutoConfiguration")
@ConditionalOnClass(HealthIndicator.class)
@ConditionalOnBean({EngineLifecycle.class, ApplicationAvailability.class})
@ConditionalOnEnabledHealthIndicator("fusee")
final class Boot3HealthAutoConfiguration {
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
