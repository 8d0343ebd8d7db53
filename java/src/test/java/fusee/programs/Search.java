package fusee.programs;

import static org.junit.jupiter.api.Assertions.assertEquals;

import fusee.Context;
import fusee.Engine;
import fusee.Signal;
import fusee.TestEngine;
import fusee.Workflow;
import java.time.Duration;
import java.util.Map;

/** A run publishes its stage as a search attribute, by which a client finds it. */
final class Search implements Program {
    static final Workflow<Void, Void> TICKET = Workflow.of("ticket", Void.class, Void.class);
    static final Signal<Signal.Empty> SOLVED = Signal.of("solved");

    static Void ticket(Context ctx, Void none) {
        ctx.setSearch(Map.of("Stage", "open"));
        if (ctx.waitFor(SOLVED, Duration.ofHours(4)).isEmpty()) {
            ctx.setSearch(Map.of("Stage", "escalated"));
            ctx.waitFor(SOLVED);
        }
        return null;
    }

    @Override
    public void register(Engine.Builder builder) {
        builder.workflow(TICKET, Search::ticket);
    }

    @Override
    public void check(TestEngine engine) {
        engine.start(TICKET, "ticket-1", null);
        engine.skip(Duration.ofHours(5));
        engine.start(TICKET, "ticket-2", null);
        assertEquals(1, engine.count("Stage = 'escalated'"));
    }
}
