package fusee.programs;

import static org.junit.jupiter.api.Assertions.assertEquals;

import fusee.Context;
import fusee.Engine;
import fusee.TestEngine;
import fusee.Workflow;
import java.util.ArrayList;
import java.util.List;

/** A loop calls one step for each channel, as a reference to that channel's method. */
final class LambdasInALoop implements Program {
    interface Channel {
        String send(String text);
    }

    static final Workflow<String, String> ANNOUNCE = Workflow.of("announce", String.class, String.class);
    static final List<Channel> CHANNELS = List.of(text -> "mail: " + text, text -> "sms: " + text);

    static String announce(Context ctx, String text) {
        var receipts = new ArrayList<String>();
        for (Channel channel : CHANNELS) {
            receipts.add(ctx.step("notify", channel::send, text));
        }
        return String.join(", ", receipts);
    }

    @Override
    public void register(Engine.Builder builder) {
        builder.workflow(ANNOUNCE, LambdasInALoop::announce);
    }

    @Override
    public void check(TestEngine engine) {
        assertEquals(
                "mail: shipped, sms: shipped",
                engine.start(ANNOUNCE, "news-1", "shipped").result());
    }
}
