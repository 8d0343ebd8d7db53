package fusee.programs;

import static org.junit.jupiter.api.Assertions.assertEquals;

import fusee.Context;
import fusee.Engine;
import fusee.Run;
import fusee.Signal;
import fusee.Task;
import fusee.TestEngine;
import fusee.Workflow;
import java.time.Duration;
import java.util.List;

/** A workflow sends a reminder every day until the customer confirms. */
final class Reminders implements Program {
    static final Workflow<Void, String> SIGN_UP = Workflow.of("signUp", Void.class, String.class);
    static final Signal<Signal.Empty> CONFIRMED = Signal.of("confirmed");

    static String signUp(Context ctx, Void none) {
        Task<?> confirmation = ctx.startWait(CONFIRMED);
        for (int day = 1; day <= 7 && !confirmation.isDone(); day++) {
            ctx.run("remind", Services::call, "day " + day);
            ctx.sleep(Duration.ofDays(1));
        }
        return confirmation.isDone() ? "confirmed" : "abandoned";
    }

    @Override
    public void register(Engine.Builder builder) {
        builder.workflow(SIGN_UP, Reminders::signUp);
    }

    @Override
    public void check(TestEngine engine) {
        Run<String> run = engine.start(SIGN_UP, "ada", null);
        engine.skip(Duration.ofHours(36));
        run.signal(CONFIRMED);
        assertEquals("confirmed", run.result());
        assertEquals(List.of("day 1", "day 2"), engine.effects("remind", String.class));
    }
}
