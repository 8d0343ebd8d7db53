package fusee.programs;

import static org.junit.jupiter.api.Assertions.assertEquals;

import fusee.Context;
import fusee.Engine;
import fusee.Run;
import fusee.TestEngine;
import fusee.Update;
import fusee.Workflow;
import java.util.List;
import java.util.stream.Stream;

/** An account lives through many runs. It lets its handlers finish before it continues as new. */
final class Entity implements Program {
    static final Workflow<Long, Void> ACCOUNT = Workflow.of("account", Long.class, Void.class);
    static final Update<Long, Long> DEPOSIT = Update.of("deposit", Long.class, Long.class);

    long balance;
    int deposits;

    Void account(Context ctx, long initial) {
        balance = initial;
        ctx.onUpdate(DEPOSIT, cents -> {
            deposits++;
            ctx.run("record", Services::call, cents + " cents");
            balance += cents;
            return balance;
        });
        ctx.await(() -> deposits >= 2);
        ctx.deferUpdates();
        ctx.await(ctx::handlersDone);
        return ctx.continueAsNew(ACCOUNT, balance);
    }

    @Override
    public void register(Engine.Builder builder) {
        builder.workflow(ACCOUNT, (ctx, initial) -> new Entity().account(ctx, initial));
    }

    @Override
    public void check(TestEngine engine) {
        engine.start(ACCOUNT, "ada", 0L);
        Run<Void> run = engine.get(ACCOUNT, "ada");
        assertEquals(
                List.of(1L, 3L, 6L, 10L, 15L),
                Stream.of(1L, 2L, 3L, 4L, 5L)
                        .map(cents -> run.update(DEPOSIT, cents))
                        .toList());
        assertEquals(3, run.describe().ordinal());
    }
}
