package shop;

import static org.junit.jupiter.api.Assertions.assertEquals;

import fusee.Engine;
import fusee.Run;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.SpringBootTest;

@SpringBootTest(properties = "fusee.dir=:memory:")
class CheckoutTest {
    @Test
    void anOrderIsCharged(@Autowired Engine engine) {
        Run<String> run = engine.start(Checkout.WORKFLOW, "order-1", 990);
        assertEquals("payment-990", run.result());
    }
}
