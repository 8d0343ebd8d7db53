package fusee.programs;

import static org.junit.jupiter.api.Assertions.assertEquals;

import fusee.Context;
import fusee.Engine;
import fusee.TestEngine;
import fusee.Workflow;
import fusee.errors.WorkflowFailedException;
import java.util.List;

/** A parent starts a child for each parcel, and handles the failure of one. */
final class Children implements Program {
    static final Workflow<Void, String> DELIVERY = Workflow.of("delivery", Void.class, String.class);
    static final Workflow<String, String> PARCEL = Workflow.of("parcel", String.class, String.class);

    static String delivery(Context ctx, Void none) {
        return String.join(", ", ctx.map(List.of("tea", "piano"), 10, item -> {
            try {
                return ctx.child(PARCEL, "parcel-" + item, item);
            } catch (WorkflowFailedException e) {
                return item + " stays";
            }
        }));
    }

    static String parcel(Context ctx, String item) {
        if (item.equals("piano")) {
            throw new IllegalArgumentException("too heavy");
        }
        return ctx.step("ship", () -> item + " shipped");
    }

    @Override
    public void register(Engine.Builder builder) {
        builder.workflow(DELIVERY, Children::delivery).workflow(PARCEL, Children::parcel);
    }

    @Override
    public void check(TestEngine engine) {
        assertEquals(
                "tea shipped, piano stays",
                engine.start(DELIVERY, "delivery-1", null).result());
    }
}
