package fusee.programs;

import static org.junit.jupiter.api.Assertions.assertEquals;

import fusee.Context;
import fusee.Engine;
import fusee.TestEngine;
import fusee.Workflow;
import java.time.Duration;
import java.util.List;

/** A workflow asks two suppliers, takes the first answer, and cancels the other request. */
final class FirstAnswer implements Program {
    static final Workflow<Void, String> TENDER = Workflow.of("tender", Void.class, String.class);

    static String tender(Context ctx, Void none) {
        return ctx.race(List.of(ctx.fork(() -> ask(ctx, "far", 2)), ctx.fork(() -> ask(ctx, "near", 1))))
                .get();
    }

    static String ask(Context ctx, String supplier, int hours) {
        ctx.sleep(Duration.ofHours(hours));
        return ctx.step("quote", () -> supplier);
    }

    @Override
    public void register(Engine.Builder builder) {
        builder.workflow(TENDER, FirstAnswer::tender);
    }

    @Override
    public void check(TestEngine engine) {
        assertEquals("near", engine.start(TENDER, "tender-1", null).result());
    }
}
