package bench;

import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.UnaryOperator;

/** An order has about 1 KB of JSON for every ten lines. {@code left} counts the steps that its run has left. */
record Order(String id, String note, int left, List<Line> lines) {
    private static final AtomicLong IDS = new AtomicLong();

    record Line(String sku, String title, int quantity, double price) {}

    /** The input of a run that passes an order from step to step. */
    record Size(int steps, int lines) {}

    /** The step function for orders. No two results are equal, so that no cache can serve them. */
    static Order advance(Order order) {
        return new Order("order-" + IDS.incrementAndGet(), order.note, Trial.countDown(order.left), order.lines);
    }

    /** Passes a new order through an engine's steps. Returns their number, or 0 if lines were lost. */
    static int pass(Size size, UnaryOperator<Order> step) {
        List<Line> lines = new ArrayList<>();
        for (int number = 0; number < size.lines; number++) {
            lines.add(new Line("SKU-" + (100_000 + number), "A product with a fair name", number, 9.95));
        }
        var order = new Order("order-7", "n".repeat(12 * size.lines), size.steps, lines);
        int steps = 0;
        for (; order.left > 0; steps++) {
            order = step.apply(order);
        }
        return order.lines.size() == size.lines ? steps : 0;
    }
}
