/**
 * Runs an engine in a Spring Boot application.
 *
 * <p>The starter makes a bean of {@link fusee.Engine} from the properties below {@code fusee}. It gives that engine each
 * {@link fusee.spring.WorkflowBean}, and a bean of {@link fusee.Propagator} as its context propagator. An
 * {@link fusee.spring.EngineCustomizer} sets any other option.
 */
package fusee.spring;
