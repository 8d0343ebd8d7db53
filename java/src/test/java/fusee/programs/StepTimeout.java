package fusee.programs;

import static org.junit.jupiter.api.Assertions.assertEquals;

import fusee.Context;
import fusee.Engine;
import fusee.RemoteStep;
import fusee.StepOptions;
import fusee.TestEngine;
import fusee.Workflow;
import fusee.errors.StepTimeoutException;
import java.time.Duration;

/** A workflow falls back on a default if a step worker takes too long. */
final class StepTimeout implements Program {
    static final Workflow<String, String> HOME_PAGE = Workflow.of("homePage", String.class, String.class);
    static final RemoteStep<String, String> RECOMMEND =
            RemoteStep.of("models", "recommend", String.class, String.class);

    static String homePage(Context ctx, String customer) {
        try {
            return ctx.step(RECOMMEND, customer, new StepOptions().withTimeout(Duration.ofMinutes(10)));
        } catch (StepTimeoutException e) {
            return "best sellers";
        }
    }

    @Override
    public void register(Engine.Builder builder) {
        builder.workflow(HOME_PAGE, StepTimeout::homePage);
    }

    @Override
    public void check(TestEngine engine) {
        engine.stub("recommend", String.class, customer -> {
            engine.skip(Duration.ofMinutes(customer.equals("bob") ? 60 : 1));
            return "tea";
        });
        assertEquals("tea", engine.start(HOME_PAGE, "page-1", "ada").result());
        assertEquals("best sellers", engine.start(HOME_PAGE, "page-2", "bob").result());
    }
}
