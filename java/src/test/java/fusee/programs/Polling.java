package fusee.programs;

import static org.junit.jupiter.api.Assertions.assertEquals;

import fusee.Context;
import fusee.Engine;
import fusee.StepOptions;
import fusee.TestEngine;
import fusee.Workflow;
import java.time.Duration;

/** A workflow polls a service, and sleeps longer after each answer. */
final class Polling implements Program {
    static final Workflow<Void, Integer> EXPORT = Workflow.of("export", Void.class, Integer.class);

    static int export(Context ctx, Void none) {
        int poll = 1;
        while (!ctx.step("isReady", number -> number == 4, poll, new StepOptions().withReadOnly(true))) {
            ctx.sleep(Duration.ofMinutes(1L << poll++));
        }
        return poll;
    }

    @Override
    public void register(Engine.Builder builder) {
        builder.workflow(EXPORT, Polling::export);
    }

    @Override
    public void check(TestEngine engine) {
        assertEquals(4, engine.start(EXPORT, "export-1", null).result());
    }
}
