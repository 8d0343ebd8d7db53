package fusee.programs;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import fusee.Context;
import fusee.Engine;
import fusee.Run;
import fusee.Signal;
import fusee.TestEngine;
import fusee.Update;
import fusee.Workflow;
import fusee.errors.UpdateRejectedException;

/** A cart takes items through an update, whose validator rejects bad ones. */
final class Updates implements Program {
    static final Workflow<Void, Long> CART = Workflow.of("cart", Void.class, Long.class);
    static final Update<Long, Long> ADD = Update.of("add", Long.class, Long.class);
    static final Signal<Signal.Empty> CHECK_OUT = Signal.of("checkOut");

    long total;

    long cart(Context ctx) {
        ctx.onUpdate(ADD, cents -> total += cents, cents -> cents > 0);
        ctx.waitFor(CHECK_OUT);
        return total;
    }

    @Override
    public void register(Engine.Builder builder) {
        builder.workflow(CART, (ctx, none) -> new Updates().cart(ctx));
    }

    @Override
    public void check(TestEngine engine) {
        Run<Long> run = engine.start(CART, "cart-1", null);
        assertEquals(250, run.update(ADD, 250L));
        assertThrows(UpdateRejectedException.class, () -> run.update(ADD, -1L));
        assertEquals(350, run.update(ADD, 100L));
        run.signal(CHECK_OUT);
        assertEquals(350, run.result());
    }
}
