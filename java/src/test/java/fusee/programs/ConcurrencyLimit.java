package fusee.programs;

import static org.junit.jupiter.api.Assertions.assertEquals;

import fusee.Context;
import fusee.Engine;
import fusee.Limit;
import fusee.TestEngine;
import fusee.Workflow;
import java.util.List;
import java.util.Locale;

/** A limit lets two calls of a service run at a time, across all runs. */
final class ConcurrencyLimit implements Program {
    static final Workflow<Void, String> GLOSSARY = Workflow.of("glossary", Void.class, String.class);
    static final Limit TRANSLATOR = Limit.of("translator", 2);

    static String glossary(Context ctx, Void none) {
        return String.join(
                " ",
                ctx.map(
                        List.of("a", "b", "c"),
                        10,
                        word -> ctx.step("translate", () -> word.toUpperCase(Locale.ROOT), TRANSLATOR)));
    }

    @Override
    public void register(Engine.Builder builder) {
        builder.workflow(GLOSSARY, ConcurrencyLimit::glossary);
    }

    @Override
    public void check(TestEngine engine) {
        assertEquals("A B C", engine.start(GLOSSARY, "glossary-1", null).result());
    }
}
