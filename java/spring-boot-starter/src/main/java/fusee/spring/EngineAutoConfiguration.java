package fusee.spring;

import fusee.Engine;
import fusee.Propagator;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingBean;
import org.springframework.context.annotation.Bean;
import org.springframework.core.env.Environment;

/** Makes, opens and closes the engine, unless the application has its own bean of {@link Engine}. */
@AutoConfiguration
@ConditionalOnMissingBean(Engine.class)
public final class EngineAutoConfiguration {
    private final Engine.Builder builder = Engine.builder();
    private final EngineProperties properties;

    EngineAutoConfiguration(Environment environment) {
        properties = new EngineProperties(environment);
    }

    @Bean
    Engine fuseeEngine(ObjectProvider<Propagator> propagator, ObjectProvider<EngineCustomizer> customizers) {
        properties.applyTo(builder);
        propagator.ifAvailable(builder::contextPropagator);
        customizers.orderedStream().forEach(customizer -> customizer.customize(builder));
        return builder.build();
    }

    /** This bean depends on the workflows in place of the engine's, so that they can depend on the engine. */
    @Bean
    EngineLifecycle fuseeLifecycle(Engine engine, ObjectProvider<WorkflowBean<?, ?>> workflows) {
        workflows.orderedStream().forEach(this::register);
        return new EngineLifecycle(engine, properties.exitsOnStop());
    }

    private <I, O> void register(WorkflowBean<I, O> bean) {
        builder.workflow(bean.workflow(), bean, bean.options());
    }
}
