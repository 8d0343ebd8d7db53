package fusee.programs;

import static org.junit.jupiter.api.Assertions.assertEquals;

import fusee.Context;
import fusee.Engine;
import fusee.TestEngine;
import fusee.Workflow;
import java.time.Duration;
import java.util.List;

/** A subscription begins a new run each month, so that its journal stays short. */
final class ContinueAsNew implements Program {
    static final Workflow<Integer, String> SUBSCRIPTION = Workflow.of("subscription", Integer.class, String.class);

    static String subscription(Context ctx, int month) {
        ctx.run("bill", Services::call, "month " + month);
        if (month == 3) {
            return "ended";
        }
        ctx.sleep(Duration.ofDays(30));
        return ctx.continueAsNew(SUBSCRIPTION, month + 1);
    }

    @Override
    public void register(Engine.Builder builder) {
        builder.workflow(SUBSCRIPTION, ContinueAsNew::subscription);
    }

    @Override
    public void check(TestEngine engine) {
        assertEquals("ended", engine.start(SUBSCRIPTION, "ada", 1).result());
        assertEquals(List.of("month 1", "month 2", "month 3"), engine.effects("bill", String.class));
    }
}
