package fusee.programs;

import static org.junit.jupiter.api.Assertions.assertEquals;

import fusee.Context;
import fusee.Engine;
import fusee.Run;
import fusee.Signal;
import fusee.TestEngine;
import fusee.Workflow;
import java.time.Duration;
import java.time.Instant;
import java.util.Optional;

/** A signal moves the time at which a run wakes. */
final class MovableTimer implements Program {
    static final Workflow<Instant, Instant> ALARM = Workflow.of("alarm", Instant.class, Instant.class);
    static final Signal<Instant> MOVE_TO = Signal.of("moveTo", Instant.class);

    static Instant alarm(Context ctx, Instant time) {
        var moved = Optional.of(time);
        while (moved.isPresent()) {
            moved = ctx.waitFor(MOVE_TO, Duration.between(ctx.now(), moved.get()));
        }
        return ctx.now();
    }

    @Override
    public void register(Engine.Builder builder) {
        builder.workflow(ALARM, MovableTimer::alarm);
    }

    @Override
    public void check(TestEngine engine) {
        Instant now = engine.now();
        Run<Instant> run = engine.start(ALARM, "alarm-1", now.plus(Duration.ofDays(1)));
        run.signal(MOVE_TO, now.plus(Duration.ofDays(3)));
        assertEquals(3, Duration.between(now, run.result()).toDays());
    }
}
