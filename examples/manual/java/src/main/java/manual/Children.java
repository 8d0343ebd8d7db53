package manual;

import static manual.Messages.APPROVED;
import static manual.Messages.EXPENSE;
import static manual.Timers.TRIAL;

import fusee.Child;
import fusee.ChildOptions;
import fusee.ClosePolicy;
import fusee.Context;
import fusee.OnCancel;
import fusee.Workflow;
import fusee.errors.WorkflowFailedException;

import tools.jackson.core.type.TypeReference;

import java.util.ArrayList;
import java.util.List;

class Children {
    // begin children/call
    static final Workflow<String, String> PARCEL =
            Workflow.of("parcel", String.class, String.class);

    static String parcel(Context ctx, String item) {
        return ctx.step("ship", Services::ship, item);
    }

    static final Workflow<String, String> ORDER = Workflow.of("order", String.class, String.class);

    static String order(Context ctx, String item) {
        return ctx.child(PARCEL, ctx.info().id() + "-parcel", item);
    }
    // end children/call

    // begin children/many
    static final Workflow<List<String>, List<String>> LARGE_ORDER =
            Workflow.of("large_order", new TypeReference<>() {}, new TypeReference<>() {});

    static List<String> largeOrder(Context ctx, List<String> items) {
        var parcels = new ArrayList<Child<String>>();
        for (int n = 0; n < items.size(); n++) {
            parcels.add(ctx.startChild(PARCEL, ctx.info().id() + "-" + n, items.get(n)));
        }
        var notes = new ArrayList<String>();
        for (Child<String> child : parcels) {
            try {
                notes.add(child.get());
            } catch (WorkflowFailedException e) {
                notes.add("failed");
            }
        }
        return notes;
    }
    // end children/many

    // begin children/signal
    static final Workflow<Void, String> TRIP = Workflow.of("trip", Void.class, String.class);

    static String trip(Context ctx, Void none) {
        Child<String> child = ctx.startChild(EXPENSE, ctx.info().id() + "-expense", null);
        child.signal(APPROVED, true);
        return child.get();
    }
    // end children/signal

    // begin children/abandon
    static final Workflow<Void, Void> REGISTER = Workflow.of("register", Void.class, Void.class);

    static Void register(Context ctx, Void none) {
        var detached = new ChildOptions()
                .withClosePolicy(ClosePolicy.ABANDON)
                .withOnCancel(OnCancel.ABANDON);
        ctx.startChild(TRIAL, ctx.info().id() + "-trial", null, detached).awaitStart();
        return null;
    }
    // end children/abandon

    // begin children/external
    static final Workflow<String, Void> AUDIT = Workflow.of("audit", String.class, Void.class);

    static Void audit(Context ctx, String expenseId) {
        ctx.signal(expenseId, APPROVED, false);
        return null;
    }
    // end children/external
}
