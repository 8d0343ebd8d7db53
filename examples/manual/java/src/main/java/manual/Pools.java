package manual;

import fusee.Context;
import fusee.Engine;
import fusee.RemoteStep;
import fusee.Serving;
import fusee.Workflow;

class Pools {
    static final Workflow<String, String> PUBLISH =
            Workflow.of("publish", String.class, String.class);

    // begin steps/serve
    static final RemoteStep<String, String> ENCODE =
            RemoteStep.of("heavy", "encode", String.class, String.class);

    static String encode(String film) {
        return film + ".mp4";
    }

    static String publish(Context ctx, String film) {
        return ctx.step(ENCODE, film);
    }

    static void takeWork(Engine engine) {
        engine.serve(Serving.pools("heavy").step(ENCODE, Pools::encode).slots(4));
    }
    // end steps/serve
}
