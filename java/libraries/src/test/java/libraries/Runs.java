package libraries;

import fusee.Context;
import fusee.Engine;
import fusee.TestEngine;
import fusee.Workflow;
import java.util.function.Function;

final class Runs {
    private static final Workflow<Void, String> FLOW = Workflow.of("flow", Void.class, String.class);

    private Runs() {}

    /** Returns the result of workflow code as text. The test engine fails unless its replays give the same text. */
    static String textOf(Engine.Builder builder, Function<Context, Object> code) {
        builder.workflow(FLOW, (ctx, none) -> String.valueOf(code.apply(ctx)));
        try (var engine = TestEngine.open(builder)) {
            return engine.start(FLOW, "run", null).result();
        }
    }
}
