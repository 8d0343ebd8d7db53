package fusee.programs;

import static org.junit.jupiter.api.Assertions.assertEquals;

import fusee.ChildOptions;
import fusee.ClosePolicy;
import fusee.Context;
import fusee.Engine;
import fusee.TestEngine;
import fusee.Workflow;
import java.time.Duration;

/** A child goes on after its parent has ended. */
final class DetachedChild implements Program {
    static final Workflow<String, String> PURCHASE = Workflow.of("purchase", String.class, String.class);
    static final Workflow<String, String> SURVEY = Workflow.of("survey", String.class, String.class);

    static String purchase(Context ctx, String customer) {
        var detached = new ChildOptions().withClosePolicy(ClosePolicy.ABANDON);
        ctx.startChild(SURVEY, "survey-" + customer, customer, detached).awaitStart();
        return "bought";
    }

    static String survey(Context ctx, String customer) {
        ctx.sleep(Duration.ofDays(7));
        return ctx.step("ask", () -> "asked " + customer);
    }

    @Override
    public void register(Engine.Builder builder) {
        builder.workflow(PURCHASE, DetachedChild::purchase).workflow(SURVEY, DetachedChild::survey);
    }

    @Override
    public void check(TestEngine engine) {
        assertEquals("bought", engine.start(PURCHASE, "purchase-1", "ada").result());
        assertEquals("asked ada", engine.get(SURVEY, "survey-ada").result());
    }
}
