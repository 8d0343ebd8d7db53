package fusee.programs;

import static org.junit.jupiter.api.Assertions.assertEquals;

import fusee.Context;
import fusee.Engine;
import fusee.TestEngine;
import fusee.Workflow;
import java.util.List;

/** A workflow runs a plan of sequential and parallel parts, which it gets as its input. */
final class Interpreter implements Program {
    record Plan(String task, boolean isParallel, List<Plan> parts) {
        static Plan of(String task) {
            return new Plan(task, false, List.of());
        }
    }

    static final Workflow<Plan, String> PIPELINE = Workflow.of("pipeline", Plan.class, String.class);

    static String follow(Context ctx, Plan plan) {
        if (plan.task() != null) {
            return ctx.step("perform", task -> task, plan.task());
        }
        int limit = plan.isParallel() ? plan.parts().size() : 1;
        return ctx.map(plan.parts(), limit, part -> follow(ctx, part)).toString();
    }

    @Override
    public void register(Engine.Builder builder) {
        builder.workflow(PIPELINE, Interpreter::follow);
    }

    @Override
    public void check(TestEngine engine) {
        var checks = new Plan(null, true, List.of(Plan.of("lint"), Plan.of("test")));
        var plan = new Plan(null, false, List.of(Plan.of("fetch"), checks, Plan.of("deploy")));
        assertEquals(
                "[fetch, [lint, test], deploy]",
                engine.start(PIPELINE, "pipeline-1", plan).result());
    }
}
