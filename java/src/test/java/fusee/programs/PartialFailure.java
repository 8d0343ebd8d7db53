package fusee.programs;

import static org.junit.jupiter.api.Assertions.assertEquals;

import fusee.Context;
import fusee.Engine;
import fusee.TestEngine;
import fusee.Workflow;
import java.util.ArrayList;
import java.util.List;

/** A workflow mails everyone, and reports the addresses that have failed. */
final class PartialFailure implements Program {
    static final Workflow<Void, String> NEWSLETTER = Workflow.of("newsletter", Void.class, String.class);

    static String newsletter(Context ctx, Void none) {
        var failed = new ArrayList<String>();
        for (String address : List.of("ada@example.org", "bob", "carl")) {
            try {
                ctx.run("mail", PartialFailure::mail, address);
            } catch (IllegalArgumentException e) {
                ctx.run("alert", () -> Services.call(e.getMessage()));
                failed.add(address);
            }
        }
        return String.join(", ", failed);
    }

    static void mail(String address) {
        if (!address.contains("@")) {
            throw new IllegalArgumentException(address + " is no address");
        }
    }

    @Override
    public void register(Engine.Builder builder) {
        builder.workflow(NEWSLETTER, PartialFailure::newsletter);
    }

    @Override
    public void check(TestEngine engine) {
        assertEquals("bob, carl", engine.start(NEWSLETTER, "news-1", null).result());
    }
}
