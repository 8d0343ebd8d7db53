package fusee.programs;

import static org.junit.jupiter.api.Assertions.assertEquals;

import fusee.Context;
import fusee.Engine;
import fusee.Retry;
import fusee.Step;
import fusee.TestEngine;
import fusee.Workflow;
import java.io.IOException;
import java.time.Duration;

/** A retry policy polls a service once a minute, and keeps the journal short. */
final class PollingByRetries implements Program {
    static final Workflow<Void, String> REPORT = Workflow.of("report", Void.class, String.class);
    static final Retry EACH_MINUTE =
            Retry.unlimited().withInitial(Duration.ofMinutes(1)).withFactor(1);

    static String report(Context ctx, Void none) {
        return ctx.step("fetch", PollingByRetries::fetch, EACH_MINUTE);
    }

    static String fetch() throws IOException {
        if (Step.current().attempt() < 4) {
            throw new IOException("the report is not ready");
        }
        return "report.pdf";
    }

    @Override
    public void register(Engine.Builder builder) {
        builder.workflow(REPORT, PollingByRetries::report);
    }

    @Override
    public void check(TestEngine engine) {
        assertEquals("report.pdf", engine.start(REPORT, "report-1", null).result());
    }
}
