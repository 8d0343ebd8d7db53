package manual;

import fusee.Context;
import fusee.Engine;
import fusee.StartOptions;
import fusee.Step;
import fusee.Workflow;

import java.nio.file.Path;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;

class StepRuns {
    static final Workflow<String, String> SCAN = Workflow.of("scan", String.class, String.class);
    static final Workflow<String, String> JOB = Workflow.of("job", String.class, String.class);

    // begin steps/run-id
    static String workflowId() {
        return Step.current().key().replaceFirst("/[^/]*/[^/]*$", "");
    }
    // end steps/run-id

    static String job(Context ctx, String item) {
        return "done with " + item;
    }

    String scan(Context ctx, String item) {
        return ctx.step("enqueue", this::enqueue, item);
    }

    // begin steps/start-runs
    private final CompletableFuture<Engine> opened = new CompletableFuture<>();

    String enqueue(String item) throws InterruptedException, ExecutionException {
        Engine engine = opened.get(); // A recovered step can begin before open() has returned.
        var once = new StartOptions().withRequestId(Step.current().key());
        engine.start(JOB, "job-" + item, item, once);
        return "enqueued by " + workflowId();
    }

    Engine open(Path directory) {
        var builder = Engine.builder().directory(directory);
        builder = builder.workflow(SCAN, this::scan).workflow(JOB, StepRuns::job);
        Engine engine = builder.open();
        opened.complete(engine);
        return engine;
    }
    // end steps/start-runs
}
