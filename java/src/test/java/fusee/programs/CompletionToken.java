package fusee.programs;

import static org.junit.jupiter.api.Assertions.assertEquals;

import fusee.CompletionOptions;
import fusee.Context;
import fusee.Engine;
import fusee.Run;
import fusee.TestEngine;
import fusee.Workflow;
import java.time.Duration;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;

/** A workflow hands a token to another system, which completes it later. */
final class CompletionToken implements Program {
    static final Workflow<Void, String> CONTRACT = Workflow.of("contract", Void.class, String.class);

    final Map<String, String> outbox = new ConcurrentHashMap<>();

    String contract(Context ctx, Void none) {
        String id = ctx.info().id();
        var options = new CompletionOptions().withTimeout(Duration.ofDays(7));
        return "signed by " + ctx.awaitCompletion("sign", String.class, it -> outbox.put(id, it.token()), options);
    }

    @Override
    public void register(Engine.Builder builder) {
        builder.workflow(CONTRACT, this::contract);
    }

    @Override
    public void check(TestEngine engine) {
        Run<String> run = engine.start(CONTRACT, "contract-1", null);
        engine.skip(Duration.ofDays(1));
        engine.complete(outbox.get(run.id()), "Ada");
        assertEquals("signed by Ada", run.result());
    }
}
