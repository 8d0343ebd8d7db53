package manual;

import fusee.Client;
import fusee.Context;
import fusee.Engine;
import fusee.Run;
import fusee.StartOptions;
import fusee.Workflow;
import fusee.WorkflowOptions;

import java.nio.file.Path;
import java.time.Duration;

class ChangingCode {
    // begin changing-code/before
    static final Workflow<String, String> ORDER = Workflow.of("order", String.class, String.class);

    static String order1(Context ctx, String item) {
        ctx.step("charge", Services::charge, 990);
        ctx.sleep(Duration.ofDays(1));
        return ctx.step("ship", Services::ship, item);
    }
    // end changing-code/before

    // begin changing-code/patch
    static String patched(Context ctx, String item) {
        ctx.step("charge", Services::charge, 990);
        if (ctx.patched("receipt")) {
            ctx.run("notify", Services::send, "paid");
        }
        ctx.sleep(Duration.ofDays(1));
        return ctx.step("ship", Services::ship, item);
    }
    // end changing-code/patch

    static String retired(Context ctx, String item) {
        ctx.step("charge", Services::charge, 990);
        // begin changing-code/retire
        ctx.patchRetired("receipt");
        ctx.run("notify", Services::send, "paid");
        // end changing-code/retire

        ctx.sleep(Duration.ofDays(1));
        return ctx.step("ship", Services::ship, item);
    }

    // begin changing-code/version
    static String order2(Context ctx, String item) {
        String receipt = ctx.step("ship", Services::ship, item);
        ctx.step("charge", Services::charge, 990);
        return receipt;
    }

    static Engine openEngine(Path directory) {
        return Engine.builder()
                .directory(directory)
                .workflow(ORDER, ChangingCode::order1)
                .workflow(ORDER, ChangingCode::order2, new WorkflowOptions().withVersion("2"))
                .deployCheck(true)
                .open();
    }

    static Run<String> placeOrder(Client engine, String id, String item) {
        return engine.start(ORDER, id, item, new StartOptions().withVersion("2"));
    }
    // end changing-code/version

    static String renamed(Context ctx, String item) {
        // begin changing-code/rename
        ctx.step("charge", Services::chargeCard, 990);
        // end changing-code/rename

        ctx.sleep(Duration.ofDays(1));
        return ctx.step("ship", Services::ship, item);
    }
}
