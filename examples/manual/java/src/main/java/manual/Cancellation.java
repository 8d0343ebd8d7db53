package manual;

import fusee.CancelledException;
import fusee.Client;
import fusee.Context;
import fusee.Retry;
import fusee.Run;
import fusee.Workflow;

import java.time.Duration;
import java.util.ArrayDeque;

class Cancellation {
    // begin cancellation/saga
    static final Workflow<String, String> PURCHASE =
            Workflow.of("purchase", String.class, String.class);

    static String purchase(Context ctx, String item) {
        var insist = Retry.unlimited().withMax(Duration.ofMinutes(5));
        var undo = new ArrayDeque<Runnable>();
        try {
            ctx.shield(() -> ctx.run("reserve", Services::reserve, item));
            undo.push(() -> ctx.run("release", Services::release, item, insist));
            String payment = ctx.shield(() -> ctx.step("charge", Services::charge, 990));
            undo.push(() -> ctx.run("refund", Services::refund, payment, insist));
            return ctx.step("ship", Services::ship, item);
        } catch (RuntimeException e) {
            undo.forEach(ctx::shield);
            throw e;
        }
    }
    // end cancellation/saga

    // begin cancellation/cleanup
    static final Workflow<Integer, Void> RENTAL = Workflow.of("rental", Integer.class, Void.class);

    static Void rental(Context ctx, int cents) {
        String payment = ctx.shield(() -> ctx.step("charge", Services::charge, cents));
        try {
            ctx.sleep(Duration.ofDays(7));
            return null;
        } catch (CancelledException e) {
            ctx.shield(() -> ctx.run("refund", Services::refund, payment));
            throw e;
        }
    }
    // end cancellation/cleanup

    static void cancel(Client engine) {
        // begin cancellation/cancel
        engine.get(RENTAL, "rental-1").cancel("plans changed");
        // end cancellation/cancel
    }

    static void terminate(Client engine) {
        // begin cancellation/terminate
        engine.get(RENTAL, "rental-1").terminate("a duplicate");
        // end cancellation/terminate
    }

    // begin cancellation/pause
    static void setPaused(Client engine, boolean isPaused) {
        Run<Void> run = engine.get(RENTAL, "rental-1");
        if (isPaused) {
            run.pause("under review");
        } else {
            run.resume("reviewed");
        }
    }
    // end cancellation/pause
}
