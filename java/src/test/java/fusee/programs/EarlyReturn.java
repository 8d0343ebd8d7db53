package fusee.programs;

import static org.junit.jupiter.api.Assertions.assertEquals;

import fusee.Context;
import fusee.Engine;
import fusee.Task;
import fusee.TestEngine;
import fusee.Update;
import fusee.Workflow;
import java.time.Duration;

/** A caller gets the authorization of a transfer at once, while the run goes on to settle it. */
final class EarlyReturn implements Program {
    static final Workflow<Long, String> TRANSFER = Workflow.of("transfer", Long.class, String.class);
    static final Update<Void, String> AUTHORIZATION = Update.of("authorization", Void.class, String.class);

    static String transfer(Context ctx, long cents) {
        Task<String> code = ctx.startStep("authorize", () -> "ok-" + cents);
        ctx.onUpdate(AUTHORIZATION, none -> code.get());
        code.get();
        ctx.sleep(Duration.ofDays(1));
        return ctx.step("settle", () -> "settled");
    }

    @Override
    public void register(Engine.Builder builder) {
        builder.workflow(TRANSFER, EarlyReturn::transfer);
    }

    @Override
    public void check(TestEngine engine) {
        assertEquals("ok-990", engine.updateWithStart(TRANSFER, "transfer-1", 990L, AUTHORIZATION, null));
        assertEquals("settled", engine.get(TRANSFER, "transfer-1").result());
    }
}
