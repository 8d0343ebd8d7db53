package fusee.programs;

import static org.junit.jupiter.api.Assertions.assertEquals;

import fusee.Context;
import fusee.Engine;
import fusee.Run;
import fusee.RunQueue;
import fusee.StartOptions;
import fusee.TestEngine;
import fusee.Workflow;
import fusee.WorkflowOptions;
import java.time.Duration;
import java.util.List;

/** A queue runs one video at a time, and takes the urgent ones first. */
final class PriorityQueue implements Program {
    static final Workflow<String, Void> VIDEO = Workflow.of("video", String.class, Void.class);
    static final RunQueue VIDEOS = RunQueue.of("videos").withConcurrency(1);

    static Void video(Context ctx, String title) {
        ctx.sleep(Duration.ofMinutes(10));
        ctx.run("encode", Services::call, title);
        return null;
    }

    @Override
    public void register(Engine.Builder builder) {
        builder.workflow(VIDEO, PriorityQueue::video, new WorkflowOptions().withQueue(VIDEOS));
    }

    @Override
    public void check(TestEngine engine) {
        engine.start(VIDEO, "first", "first");
        Run<Void> last = engine.start(VIDEO, "usual", "usual");
        engine.start(VIDEO, "urgent", "urgent", new StartOptions().withPriority(1));
        last.result();
        assertEquals(List.of("first", "urgent", "usual"), engine.effects("encode", String.class));
    }
}
