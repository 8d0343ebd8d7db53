package manual;

import fusee.Context;
import fusee.Workflow;

import java.time.Duration;
import java.time.ZoneOffset;
import java.util.UUID;

class Replay {
    static final Workflow<String, String> OFFER = Workflow.of("offer", String.class, String.class);

    // begin replay/recorded-values
    static String offer(Context ctx, String item) {
        UUID code = ctx.uuid(); // not UUID.randomUUID()
        int year = ctx.now().atZone(ZoneOffset.UTC).getYear(); // not Instant.now()
        int cents = ctx.step("price", Services::price, item); // not a query or a request
        if (ctx.random() < 0.5) { // not Math.random()
            cents -= 50;
        }
        String text = "offer " + year + "/" + code + ": " + cents;
        ctx.run("notify", Services::send, text);
        return text;
    }
    // end replay/recorded-values

    // begin replay/log
    static Void trial(Context ctx, Void none) {
        ctx.logger().log(System.Logger.Level.INFO, "the trial has begun");
        ctx.sleep(Duration.ofDays(14));
        return null;
    }
    // end replay/log
}
