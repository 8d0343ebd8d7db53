package fusee.programs;

import static org.junit.jupiter.api.Assertions.assertEquals;

import fusee.Context;
import fusee.Engine;
import fusee.TestEngine;
import fusee.When;
import fusee.Workflow;
import java.time.Duration;
import java.util.List;

/** A schedule starts a backup every hour. */
final class Schedule implements Program {
    static final Workflow<String, Void> BACKUP = Workflow.of("backup", String.class, Void.class);

    static Void backup(Context ctx, String database) {
        ctx.run("dump", Services::call, database);
        return null;
    }

    @Override
    public void register(Engine.Builder builder) {
        builder.workflow(BACKUP, Schedule::backup);
    }

    @Override
    public void check(TestEngine engine) {
        engine.schedules().put("hourly", List.of(When.every(Duration.ofHours(1))), BACKUP, "orders");
        engine.skip(Duration.ofHours(3));
        engine.schedules().delete("hourly", "enough");
        assertEquals(3, engine.effects("dump", String.class).size());
    }
}
