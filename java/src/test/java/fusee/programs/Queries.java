package fusee.programs;

import static org.junit.jupiter.api.Assertions.assertEquals;

import fusee.Context;
import fusee.Engine;
import fusee.Query;
import fusee.Run;
import fusee.TestEngine;
import fusee.Workflow;
import java.time.Duration;

/** A query reports the progress of a run, also after its end. */
final class Queries implements Program {
    static final Workflow<Void, Void> BREAD = Workflow.of("bread", Void.class, Void.class);
    static final Query<Void, String> STAGE = Query.of("stage", Void.class, String.class);

    String stage = "rising";

    Void bread(Context ctx) {
        ctx.onQuery(STAGE, () -> stage);
        ctx.sleep(Duration.ofHours(2));
        stage = "baking";
        ctx.sleep(Duration.ofHours(1));
        stage = "done";
        return null;
    }

    @Override
    public void register(Engine.Builder builder) {
        builder.workflow(BREAD, (ctx, none) -> new Queries().bread(ctx));
    }

    @Override
    public void check(TestEngine engine) {
        Run<Void> run = engine.start(BREAD, "bread-1", null);
        assertEquals("rising", run.query(STAGE));
        engine.skip(Duration.ofMinutes(150));
        assertEquals("baking", run.query(STAGE));
        run.result();
        assertEquals("done", run.query(STAGE));
    }
}
