package fusee.programs;

import static org.junit.jupiter.api.Assertions.assertEquals;

import fusee.Context;
import fusee.Engine;
import fusee.NonRetryable;
import fusee.Retry;
import fusee.Step;
import fusee.TestEngine;
import fusee.Workflow;
import java.io.IOException;

/** A step is retried after an outage, but not after a declined card. */
final class Retries implements Program {
    static final class Declined extends RuntimeException implements NonRetryable {}

    static final Workflow<String, String> PAYMENT = Workflow.of("payment", String.class, String.class);

    static String payment(Context ctx, String card) {
        try {
            return ctx.step("charge", Retries::charge, card, Retry.attempts(5));
        } catch (Declined e) {
            return "declined";
        }
    }

    static String charge(String card) throws IOException {
        if (card.equals("expired")) {
            throw new Declined();
        }
        if (Step.current().attempt() < 3) {
            throw new IOException("the bank is down");
        }
        return "paid in attempt " + Step.current().attempt();
    }

    @Override
    public void register(Engine.Builder builder) {
        builder.workflow(PAYMENT, Retries::payment);
    }

    @Override
    public void check(TestEngine engine) {
        assertEquals(
                "paid in attempt 3", engine.start(PAYMENT, "payment-1", "visa").result());
        assertEquals("declined", engine.start(PAYMENT, "payment-2", "expired").result());
    }
}
