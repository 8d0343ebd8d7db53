package fusee.programs;

import static org.junit.jupiter.api.Assertions.assertEquals;

import fusee.Context;
import fusee.Engine;
import fusee.Task;
import fusee.TestEngine;
import fusee.Workflow;
import java.util.List;

/** A workflow counts the words of its pages in parallel, and adds the counts. */
final class FanOut implements Program {
    record Book(List<String> pages) {}

    static final Workflow<Book, Integer> WORD_COUNT = Workflow.of("wordCount", Book.class, Integer.class);

    static int wordCount(Context ctx, Book book) {
        List<Task<Integer>> counts = book.pages().stream()
                .map(page -> ctx.startStep("count", FanOut::count, page))
                .toList();
        return ctx.all(counts).stream().reduce(0, Integer::sum);
    }

    static int count(String page) {
        return page.split(" ", -1).length;
    }

    @Override
    public void register(Engine.Builder builder) {
        builder.workflow(WORD_COUNT, FanOut::wordCount);
    }

    @Override
    public void check(TestEngine engine) {
        assertEquals(
                6,
                engine.start(WORD_COUNT, "count-1", new Book(List.of("a b", "c", "d e f")))
                        .result());
    }
}
