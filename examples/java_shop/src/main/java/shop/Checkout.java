package shop;

import fusee.CancelledException;
import fusee.Context;
import fusee.Retry;
import fusee.Signal;
import fusee.StepOptions;
import fusee.Workflow;
import fusee.spring.WorkflowBean;
import java.time.Duration;
import org.springframework.stereotype.Component;

/** Charges an order. It then ships it if a reviewer approves in time, or else refunds it. */
@Component
class Checkout implements WorkflowBean<Checkout.Order, Checkout.Receipt> {
    /** What a customer sends. */
    record Order(String id, String sku, int qty, String currency) {}

    /** The payment service's IDs for the charge, and for its capture or refund. */
    record Receipt(String charge, String settlement, boolean shipped) {}

    static final Workflow<Order, Receipt> WORKFLOW = Workflow.of("checkout", Order.class, Receipt.class);
    static final Signal<Boolean> REVIEW = Signal.of("review", Boolean.class);

    /** The payment service sometimes fails. A retry is safe, because it repeats the key. */
    private static final StepOptions RETRIED = new StepOptions()
            .withRetry(Retry.attempts(8).withInitial(Duration.ofMillis(20)).withMax(Duration.ofMillis(300)))
            .withTimeout(Duration.ofSeconds(5));

    private final Payments payments;

    Checkout(Payments payments) {
        this.payments = payments;
    }

    @Override
    public Workflow<Order, Receipt> workflow() {
        return WORKFLOW;
    }

    @Override
    public Receipt run(Context ctx, Order order) {
        var payment = ctx.step("price", Catalogue::price, order, new StepOptions().withReadOnly(true));
        // A cancellation must not leave an order charged, so it leads to a refund from here on.
        String charge = ctx.shield(() -> ctx.step("charge", payments::charge, payment, RETRIED));
        var paid = new Payments.Settlement(order.id(), charge);
        boolean approved;
        try {
            // A real shop would wait for days, with the run parked on disk.
            approved = ctx.waitFor(REVIEW, Duration.ofSeconds(1)).orElse(false);
        } catch (CancelledException e) {
            refund(ctx, paid);
            throw e;
        }
        return new Receipt(charge, approved ? ship(ctx, paid) : refund(ctx, paid), approved);
    }

    private String ship(Context ctx, Payments.Settlement paid) {
        return ctx.shield(() -> ctx.step("ship", payments::capture, paid, RETRIED));
    }

    private String refund(Context ctx, Payments.Settlement paid) {
        return ctx.shield(() -> ctx.step("refund", payments::refund, paid, RETRIED));
    }
}
