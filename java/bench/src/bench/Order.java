package bench;

import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.UnaryOperator;

/**
 * An order has about 1 KB of JSON for every ten lines. {@code left} counts the steps that its run has left.
 * {@code coupon} is always null, because real values have nulls, and those can cost a decoder more.
 */
record Order(String id, String coupon, String note, int left, List<Line> lines) {
    private static final AtomicLong IDS = new AtomicLong();

    record Line(String sku, String title, int quantity, double price) {}

    /** The input of a run that passes an order from step to step. */
    record Size(int steps, int lines) {}

    /** The step function for orders. No two results are equal, so that no cache can serve them. */
    static Order advance(Order order) {
        String id = "order-" + IDS.incrementAndGet();
        return new Order(id, order.coupon, order.note, Trial.countDown(order.left), order.lines);
    }

    /** Passes a new order through an engine's steps. Returns their number, or 0 if the order came back wrong. */
    static int pass(Size size, UnaryOperator<Order> step) {
        List<Line> lines = new ArrayList<>();
        for (int number = 0; number < size.lines; number++) {
            lines.add(new Line("SKU-" + (100_000 + number), "A product with a fair name", number, 9.95));
        }
        var order = new Order("order-7", null, "n".repeat(12 * size.lines), size.steps, lines);
        int steps = 0;
        for (; order.left > 0; steps++) {
            order = step.apply(order);
        }
        return order.lines.size() == size.lines && order.coupon == null ? steps : 0;
    }
}
