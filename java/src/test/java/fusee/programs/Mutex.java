package fusee.programs;

import static org.junit.jupiter.api.Assertions.assertEquals;

import fusee.Context;
import fusee.Engine;
import fusee.Run;
import fusee.Signal;
import fusee.TestEngine;
import fusee.Workflow;
import java.time.Duration;
import java.util.List;
import java.util.Optional;

/** One run grants a lock to other runs, in the order of their requests. */
final class Mutex implements Program {
    static final Workflow<Void, Void> LOCK = Workflow.of("lock", Void.class, Void.class);
    static final Workflow<Void, Void> MIGRATION = Workflow.of("migration", Void.class, Void.class);
    static final Signal<String> REQUEST = Signal.of("request", String.class);
    static final Signal<String> GRANT = Signal.of("grant", String.class);
    static final Signal<String> RELEASE = Signal.of("release", String.class);

    static Void lock(Context ctx, Void none) {
        while (true) {
            Optional<String> owner = ctx.waitFor(REQUEST, Duration.ofDays(1));
            if (owner.isEmpty()) {
                return null;
            }
            ctx.signal(owner.get(), GRANT, ctx.info().id());
            ctx.waitFor(RELEASE, Duration.ofHours(1));
        }
    }

    static Void migration(Context ctx, Void none) {
        ctx.signal("lock", REQUEST, ctx.info().id());
        String lock = ctx.waitFor(GRANT);
        try {
            ctx.run("note", Services::call, "begin");
            ctx.sleep(Duration.ofMinutes(10));
            ctx.run("note", Services::call, "end");
            return null;
        } finally {
            ctx.shield(() -> ctx.signal(lock, RELEASE, ctx.info().id()));
        }
    }

    @Override
    public void register(Engine.Builder builder) {
        builder.workflow(LOCK, Mutex::lock).workflow(MIGRATION, Mutex::migration);
    }

    @Override
    public void check(TestEngine engine) {
        engine.start(LOCK, "lock", null);
        List.of(engine.start(MIGRATION, "a", null), engine.start(MIGRATION, "b", null))
                .forEach(Run::result);
        assertEquals(List.of("begin", "end", "begin", "end"), engine.effects("note", String.class));
    }
}
