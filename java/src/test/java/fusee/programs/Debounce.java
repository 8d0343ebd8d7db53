package fusee.programs;

import static org.junit.jupiter.api.Assertions.assertEquals;

import fusee.Context;
import fusee.Engine;
import fusee.StartOptions;
import fusee.TestEngine;
import fusee.Workflow;
import java.time.Duration;
import java.util.List;

/** Several edits in a row start one run, which gets the last of them. */
final class Debounce implements Program {
    static final Workflow<String, String> REINDEX = Workflow.of("reindex", String.class, String.class);

    static String reindex(Context ctx, String text) {
        ctx.run("index", Services::call, text);
        return text;
    }

    @Override
    public void register(Engine.Builder builder) {
        builder.workflow(REINDEX, Debounce::reindex);
    }

    @Override
    public void check(TestEngine engine) {
        for (String text : List.of("t", "te", "tea")) {
            engine.start(REINDEX, "page-1", text, new StartOptions().withDebounce(Duration.ofMinutes(10)));
        }
        assertEquals("tea", engine.get(REINDEX, "page-1").result());
        assertEquals(List.of("tea"), engine.effects("index", String.class));
    }
}
