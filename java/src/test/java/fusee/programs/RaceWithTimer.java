package fusee.programs;

import static org.junit.jupiter.api.Assertions.assertEquals;

import fusee.Context;
import fusee.Engine;
import fusee.Task;
import fusee.TestEngine;
import fusee.Workflow;
import java.time.Duration;
import java.util.List;

/** An order sends an apology if its work takes over an hour, and waits on. */
final class RaceWithTimer implements Program {
    static final Workflow<Duration, String> ORDER = Workflow.of("order", Duration.class, String.class);

    static String order(Context ctx, Duration packing) {
        Task<String> work = ctx.fork(() -> {
            ctx.sleep(packing);
            return ctx.step("pack", () -> "packed");
        });
        if (ctx.first(work, ctx.startSleep("patience", Duration.ofHours(1))) != work) {
            ctx.run("apologize", Services::call, ctx.info().id());
        }
        return work.get();
    }

    @Override
    public void register(Engine.Builder builder) {
        builder.workflow(ORDER, RaceWithTimer::order);
    }

    @Override
    public void check(TestEngine engine) {
        assertEquals(
                "packed", engine.start(ORDER, "quick", Duration.ofMinutes(5)).result());
        assertEquals("packed", engine.start(ORDER, "slow", Duration.ofHours(5)).result());
        assertEquals(List.of("slow"), engine.effects("apologize", String.class));
    }
}
