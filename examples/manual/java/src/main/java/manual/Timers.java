package manual;

import fusee.Client;
import fusee.Context;
import fusee.StartOptions;
import fusee.Workflow;

import java.time.Duration;
import java.time.Instant;

class Timers {
    // begin timers/sleep
    static final Workflow<Void, Void> TRIAL = Workflow.of("trial", Void.class, Void.class);

    static Void trial(Context ctx, Void none) {
        ctx.run("notify", Services::send, "welcome");
        ctx.sleep(Duration.ofDays(14));
        ctx.run("notify", Services::send, "your trial has ended");
        return null;
    }
    // end timers/sleep

    // begin timers/until
    static final Workflow<Instant, Void> REMINDER =
            Workflow.of("reminder", Instant.class, Void.class);

    static Void reminder(Context ctx, Instant appointment) {
        ctx.sleepUntil("reminder", appointment.minus(Duration.ofHours(1)));
        ctx.run("notify", Services::send, "see you in an hour");
        return null;
    }
    // end timers/until

    // begin timers/poll
    static final Workflow<String, Boolean> BARGAIN =
            Workflow.of("bargain", String.class, Boolean.class);

    static boolean bargain(Context ctx, String item) {
        Instant deadline = ctx.now().plus(Duration.ofDays(1));
        while (ctx.now().isBefore(deadline)) {
            if (ctx.step("price", Services::price, item) < 400) {
                return true;
            }
            ctx.sleep(Duration.ofHours(1));
        }
        return false;
    }
    // end timers/poll

    static void startLater(Client engine) {
        // begin timers/delay
        engine.start(TRIAL, "trial-1", null, new StartOptions().withDelay(Duration.ofHours(2)));
        // end timers/delay
    }

    static void startWithLimit(Client engine) {
        // begin timers/timeout
        var limited = new StartOptions().withTimeout(Duration.ofHours(6));
        engine.start(BARGAIN, "bargain-1", "coffee", limited);
        // end timers/timeout
    }
}
