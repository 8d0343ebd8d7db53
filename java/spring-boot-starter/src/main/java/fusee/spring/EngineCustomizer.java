package fusee.spring;

import fusee.Engine;

/** A bean that sets options which have no property, such as queues. It must not depend on the engine's bean. */
@FunctionalInterface
public interface EngineCustomizer {
    /** Changes the builder, after the starter has applied the properties. Several beans apply in Spring's order. */
    void customize(Engine.Builder builder);
}
