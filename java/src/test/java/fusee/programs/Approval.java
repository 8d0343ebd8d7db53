package fusee.programs;

import static org.junit.jupiter.api.Assertions.assertEquals;

import fusee.Context;
import fusee.Engine;
import fusee.Run;
import fusee.Signal;
import fusee.TestEngine;
import fusee.Workflow;
import java.time.Duration;
import java.util.Optional;

/** An expense waits three days for a decision. */
final class Approval implements Program {
    record Decision(boolean isApproved, String comment) {}

    static final Workflow<Long, String> EXPENSE = Workflow.of("expense", Long.class, String.class);
    static final Signal<Decision> DECISION = Signal.of("decision", Decision.class);

    static String expense(Context ctx, long cents) {
        Optional<Decision> decision = ctx.waitFor(DECISION, Duration.ofDays(3));
        if (decision.isEmpty()) {
            return "expired";
        }
        return decision.get().isApproved() ? ctx.step("pay", () -> "paid " + cents) : "rejected";
    }

    @Override
    public void register(Engine.Builder builder) {
        builder.workflow(EXPENSE, Approval::expense);
    }

    @Override
    public void check(TestEngine engine) {
        Run<String> run = engine.start(EXPENSE, "expense-1", 990L);
        run.signal(DECISION, new Decision(true, "fine"));
        assertEquals("paid 990", run.result());
        assertEquals("expired", engine.start(EXPENSE, "expense-2", 990L).result());
    }
}
