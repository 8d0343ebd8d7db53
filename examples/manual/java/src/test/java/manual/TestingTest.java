package manual;

import static manual.Cancellation.RENTAL;
import static manual.Messages.EXPENSE;
import static manual.Workflows.CHECKOUT;

import static org.junit.jupiter.api.Assertions.assertEquals;

import fusee.Engine;
import fusee.Run;
import fusee.TestEngine;

import manual.Workflows.Order;

import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

import java.nio.file.Path;
import java.time.Duration;
import java.util.List;

@Timeout(300)
class TestingTest {
    // begin testing/stub
    @Test
    void anOrderIsChargedAndShipped() {
        var builder = Engine.builder().workflow(CHECKOUT, Workflows::checkout);
        try (var engine = TestEngine.open(builder)) {
            engine.stub("charge", Integer.class, cents -> "payment-1");
            Run<String> run = engine.start(CHECKOUT, "order-1", new Order("tea", 990));
            assertEquals("shipped tea", run.result());
            assertEquals(List.of(990), engine.calls("charge", Integer.class));
        }
    }
    // end testing/stub

    // begin testing/time
    @Test
    void anExpenseExpires() {
        var builder = Engine.builder().workflow(EXPENSE, Messages::expense);
        try (var engine = TestEngine.open(builder)) {
            Run<String> run = engine.start(EXPENSE, "expense-1", null);
            engine.skip(Duration.ofDays(4));
            assertEquals("expired", run.result());
        }
    }
    // end testing/time

    // begin testing/crash
    @Test
    void aRentalIsRefundedAfterACrash() {
        var builder = Engine.builder().workflow(RENTAL, Cancellation::rental);
        try (var engine = TestEngine.open(builder)) {
            engine.stub("refund", String.class, payment -> null);
            Run<Void> run = engine.start(RENTAL, "rental-1", 990);
            engine.skip(Duration.ofDays(1));
            engine.crash();
            run.cancel("plans changed");
            engine.skip(Duration.ofMinutes(1));
            assertEquals(1, engine.effects("refund", String.class).size());
        }
    }
    // end testing/crash

    // begin testing/seeds
    @Test
    void anOrderIsChargedOnce() {
        var builder = Engine.builder().workflow(CHECKOUT, Workflows::checkout);
        TestEngine.forSeeds(builder, TestEngine.Faults.crashes(0.2), 10, engine -> {
            engine.stub("charge", Integer.class, cents -> "payment-1");
            engine.start(CHECKOUT, "order-1", new Order("tea", 990)).result();
            assertEquals(List.of(990), engine.effects("charge", Integer.class));
        });
    }
    // end testing/seeds

    static void replay(Path journals) {
        // begin testing/replay
        TestEngine.replay(Engine.builder().workflow(CHECKOUT, Workflows::checkout), journals);
        // end testing/replay
    }
}
