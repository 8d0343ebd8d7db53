package fusee.spring;

import fusee.Workflow;
import fusee.WorkflowOptions;

/**
 * A bean that has the code of a workflow. The starter registers each one with the engine.
 *
 * <p>All runs share the bean, so keep the state of a run in local variables. Call other beans only in steps.
 *
 * @param <I> the type of the workflow's input
 * @param <O> the type of its result
 */
public interface WorkflowBean<I, O> extends Workflow.Code<I, O> {
    /** Returns the workflow's name and types. */
    Workflow<I, O> workflow();

    /** Returns its options, such as the version. */
    default WorkflowOptions options() {
        return new WorkflowOptions();
    }
}
