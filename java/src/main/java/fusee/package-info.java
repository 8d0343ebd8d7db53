/**
 * Durable workflows, which go on after a crash without repeating their finished steps.
 *
 * <p>Begin with {@link fusee.Engine}, which runs the workflows and is their {@link fusee.Client}. Workflow code acts
 * through its {@link fusee.Context}, and a step's function through {@link fusee.Step}. Tests use a
 * {@link fusee.TestEngine}.
 */
package fusee;
