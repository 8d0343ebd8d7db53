package fusee.programs;

import static org.junit.jupiter.api.Assertions.assertEquals;

import fusee.Context;
import fusee.Engine;
import fusee.Retry;
import fusee.Step;
import fusee.StepOptions;
import fusee.TestEngine;
import fusee.Workflow;
import java.io.IOException;
import java.time.Duration;

/** A long step reports its progress, and its next attempt resumes from there. */
final class Heartbeats implements Program {
    static final Workflow<Integer, String> COPY = Workflow.of("copy", Integer.class, String.class);

    static String copy(Context ctx, int count) {
        var options = new StepOptions().withHeartbeat(Duration.ofMinutes(1));
        return ctx.step("copyRows", Heartbeats::copyRows, count, options, Retry.attempts(3));
    }

    static String copyRows(int count) throws IOException {
        Step step = Step.current();
        int first = step.lastHeartbeat(Integer.class).orElse(0);
        for (int row = first; row < count; row++) {
            if (row == 6 && step.attempt() == 1) {
                throw new IOException("the connection is lost");
            }
            step.heartbeat(row + 1);
        }
        return first > 0 ? "resumed" : "began again";
    }

    @Override
    public void register(Engine.Builder builder) {
        builder.workflow(COPY, Heartbeats::copy);
    }

    @Override
    public void check(TestEngine engine) {
        assertEquals("resumed", engine.start(COPY, "copy-1", 10).result());
    }
}
