package fusee.programs;

import static org.junit.jupiter.api.Assertions.assertEquals;

import fusee.Context;
import fusee.Engine;
import fusee.TestEngine;
import fusee.Workflow;
import java.time.Duration;

/** A patch gives new runs another step, and leaves the old one to the runs that have passed it. */
final class Patch implements Program {
    static final Workflow<Void, String> NOTICE = Workflow.of("notice", Void.class, String.class);

    static String notice(Context ctx, Void none) {
        String channel = ctx.patched("by-sms") ? ctx.step("sms", () -> "sms") : ctx.step("letter", () -> "letter");
        ctx.sleep(Duration.ofDays(1));
        return channel;
    }

    @Override
    public void register(Engine.Builder builder) {
        builder.workflow(NOTICE, Patch::notice);
    }

    @Override
    public void check(TestEngine engine) {
        assertEquals("sms", engine.start(NOTICE, "notice-1", null).result());
    }
}
