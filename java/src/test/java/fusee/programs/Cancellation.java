package fusee.programs;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import fusee.Context;
import fusee.Engine;
import fusee.Run;
import fusee.TestEngine;
import fusee.Workflow;
import fusee.errors.WorkflowCancelledException;
import java.time.Duration;
import java.util.List;

/** A cancelled run releases what it has acquired. */
final class Cancellation implements Program {
    static final Workflow<Void, Void> SANDBOX = Workflow.of("sandbox", Void.class, Void.class);

    static Void sandbox(Context ctx, Void none) {
        String machine = ctx.shield(() -> ctx.step("startMachine", () -> "machine-1"));
        try {
            ctx.sleep(Duration.ofHours(8));
            return null;
        } finally {
            ctx.shield(() -> ctx.run("stopMachine", Services::call, machine));
        }
    }

    @Override
    public void register(Engine.Builder builder) {
        builder.workflow(SANDBOX, Cancellation::sandbox);
    }

    @Override
    public void check(TestEngine engine) {
        Run<Void> run = engine.start(SANDBOX, "sandbox-1", null);
        engine.skip(Duration.ofHours(1));
        run.cancel("it is not needed");
        assertThrows(WorkflowCancelledException.class, run::result);
        assertEquals(List.of("machine-1"), engine.effects("stopMachine", String.class));
    }
}
