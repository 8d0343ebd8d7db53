package fusee.programs;

import static org.junit.jupiter.api.Assertions.assertEquals;

import fusee.Context;
import fusee.Engine;
import fusee.RunStream;
import fusee.TestEngine;
import fusee.Workflow;
import java.util.List;

/** A workflow writes its progress to a stream, which a client follows. */
final class Streaming implements Program {
    static final Workflow<Void, Void> BUILD = Workflow.of("build", Void.class, Void.class);
    static final RunStream<String> PROGRESS = RunStream.of("progress", String.class);

    static Void build(Context ctx, Void none) {
        for (String target : List.of("library", "manual")) {
            ctx.write(PROGRESS, ctx.step("make", () -> "made " + target));
        }
        return null;
    }

    @Override
    public void register(Engine.Builder builder) {
        builder.workflow(BUILD, Streaming::build);
    }

    @Override
    public void check(TestEngine engine) {
        var entries = engine.start(BUILD, "build-1", null).read(PROGRESS, 0);
        assertEquals(
                List.of("made library", "made manual"),
                entries.map(RunStream.Entry::value).toList());
    }
}
