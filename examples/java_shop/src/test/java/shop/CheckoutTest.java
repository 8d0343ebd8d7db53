package shop;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import fusee.Engine;
import fusee.TestEngine;
import fusee.errors.WorkflowCancelledException;
import java.time.Duration;
import java.util.List;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import shop.Payments.Payment;
import shop.Payments.Settlement;

class CheckoutTest {
    @ParameterizedTest
    @CsvSource({"during-the-charge, PT0.5S", "during-the-review, PT1.5S"})
    void aCancelledOrderIsRefunded(String id, Duration delay) {
        var checkout = new Checkout(new Payments(""));
        var builder = Engine.builder().workflow(Checkout.WORKFLOW, checkout);
        try (var engine = TestEngine.open(builder)) {
            engine.stub("charge", Payment.class, payment -> {
                engine.skip(Duration.ofSeconds(1));
                return "charge-1";
            });
            engine.stub("refund", Settlement.class, paid -> "refund-1");
            var run = engine.start(Checkout.WORKFLOW, id, new Checkout.Order(id, "strainer-fine", 1, "EUR"));

            engine.skip(delay);
            run.cancel("the customer has asked");

            assertThrows(WorkflowCancelledException.class, run::result);
            assertEquals(List.of(new Settlement(id, "charge-1")), engine.effects("refund", Settlement.class));
        }
    }
}
