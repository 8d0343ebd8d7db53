package manual;

// begin quickstart/program
import fusee.*;

import java.nio.file.Path;
import java.time.Duration;

public class Shop {
    static String charge(int cents) {
        System.out.println("charging " + cents);
        return "payment-1";
    }

    static String ship(String payment) {
        return "shipped, paid by " + payment;
    }

    // begin replay/workflow
    static final Workflow<Integer, String> CHECKOUT =
            Workflow.of("checkout", Integer.class, String.class);

    static String checkout(Context ctx, int cents) {
        String payment = ctx.step("charge", Shop::charge, cents);
        ctx.sleep(Duration.ofSeconds(5));
        return ctx.step("ship", Shop::ship, payment);
    }
    // end replay/workflow

    public static void main(String[] args) {
        var builder = Engine.builder().directory(Path.of("data"));
        try (Engine engine = builder.workflow(CHECKOUT, Shop::checkout).open()) {
            var once = new StartOptions().withRequestId("click-1");
            System.out.println(engine.start(CHECKOUT, "order-1", 990, once).result());
        }
    }
}
// end quickstart/program
