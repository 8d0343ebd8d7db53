package fusee.programs;

import static org.junit.jupiter.api.Assertions.assertEquals;

import fusee.Child;
import fusee.Context;
import fusee.Engine;
import fusee.TestEngine;
import fusee.Workflow;
import java.time.Duration;
import java.util.ArrayList;

/** A batch keeps three children running, and starts the next one whenever one ends. */
final class SlidingWindow implements Program {
    static final Workflow<Integer, Integer> BATCH = Workflow.of("batch", Integer.class, Integer.class);
    static final Workflow<Integer, Integer> ROW = Workflow.of("row", Integer.class, Integer.class);

    static int batch(Context ctx, int count) {
        var window = new ArrayList<Child<Integer>>();
        int sum = 0;
        for (int number = 1; number <= count; number++) {
            if (window.size() == 3) {
                Child<Integer> done = ctx.first(window);
                window.remove(done);
                sum += done.get();
            }
            window.add(ctx.startChild(ROW, "row-" + number, number));
        }
        return ctx.all(window).stream().reduce(sum, Integer::sum);
    }

    static int row(Context ctx, int number) {
        ctx.sleep(Duration.ofMinutes(number % 3));
        return number;
    }

    @Override
    public void register(Engine.Builder builder) {
        builder.workflow(BATCH, SlidingWindow::batch).workflow(ROW, SlidingWindow::row);
    }

    @Override
    public void check(TestEngine engine) {
        assertEquals(28, engine.start(BATCH, "batch-1", 7).result());
    }
}
