package fusee.programs;

import static org.junit.jupiter.api.Assertions.assertEquals;

import fusee.Context;
import fusee.Engine;
import fusee.StartOptions;
import fusee.TestEngine;
import fusee.Workflow;
import fusee.WorkflowOptions;

/** Two versions of a workflow run side by side. */
final class Versions implements Program {
    static final Workflow<Long, Long> PRICE = Workflow.of("price", Long.class, Long.class);

    static long net(Context ctx, long cents) {
        return ctx.step("net", () -> cents);
    }

    static long gross(Context ctx, long cents) {
        return cents + ctx.step("tax", () -> cents / 5);
    }

    @Override
    public void register(Engine.Builder builder) {
        builder.workflow(PRICE, Versions::net).workflow(PRICE, Versions::gross, new WorkflowOptions().withVersion("2"));
    }

    @Override
    public void check(TestEngine engine) {
        assertEquals(
                100,
                engine.start(PRICE, "price-1", 100L, new StartOptions().withVersion("1"))
                        .result());
        assertEquals(
                120,
                engine.start(PRICE, "price-2", 100L, new StartOptions().withVersion("2"))
                        .result());
    }
}
