package fusee.programs;

import static org.junit.jupiter.api.Assertions.assertEquals;

import fusee.Context;
import fusee.Engine;
import fusee.Signal;
import fusee.TestEngine;
import fusee.Workflow;
import java.time.Duration;
import java.util.ArrayList;

/** The first event starts a run, which collects the events of one hour. */
final class Digest implements Program {
    static final Workflow<Void, String> DIGEST = Workflow.of("digest", Void.class, String.class);
    static final Signal<String> EVENT = Signal.of("event", String.class);

    static String digest(Context ctx, Void none) {
        var events = new ArrayList<String>();
        ctx.onSignal(EVENT, events::add);
        ctx.sleep(Duration.ofHours(1));
        return ctx.step("send", text -> "sent " + text, String.join(", ", events));
    }

    @Override
    public void register(Engine.Builder builder) {
        builder.workflow(DIGEST, Digest::digest);
    }

    @Override
    public void check(TestEngine engine) {
        engine.signalWithStart(DIGEST, "ada", null, EVENT, "liked");
        assertEquals(
                "sent liked, shared",
                engine.signalWithStart(DIGEST, "ada", null, EVENT, "shared").result());
    }
}
