package shop;

import fusee.Context;
import fusee.Retry;
import fusee.Workflow;
import fusee.spring.WorkflowBean;
import org.springframework.stereotype.Component;

@Component
class Checkout implements WorkflowBean<Integer, String> {
    static final Workflow<Integer, String> WORKFLOW = Workflow.of("checkout", Integer.class, String.class);

    private final Payments payments;

    Checkout(Payments payments) {
        this.payments = payments;
    }

    @Override
    public Workflow<Integer, String> workflow() {
        return WORKFLOW;
    }

    @Override
    public String run(Context ctx, Integer cents) {
        return ctx.step("charge", payments::charge, cents, Retry.attempts(5));
    }
}
