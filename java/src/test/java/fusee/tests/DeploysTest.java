package fusee.tests;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import fusee.Engine;
import fusee.Run;
import java.nio.file.Path;
import java.time.Instant;
import java.util.Collections;
import java.util.HashSet;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Deploys that a run survives, and one that has lost an exception class. */
class DeploysTest extends Scripts {
    private final AtomicInteger progress = new AtomicInteger();
    private volatile Instant stamp;

    private Script mapping(int limit) {
        return ctx -> {
            if (limit % 2 == 1) {
                ctx.now();
            }
            Integer first = null;
            if (limit == 4) {
                mark(ctx, "notify");
            } else {
                first = ctx.step("notify", () -> 1);
            }
            stamp = ctx.now();
            var done = new AtomicInteger();
            var running = new AtomicInteger();
            ctx.map(Collections.nCopies(24, 0), limit, item -> {
                if (limit % 2 == 1) {
                    ctx.now();
                }
                progress.set(100 * done.get() + running.incrementAndGet());
                ctx.waitFor(POKE);
                running.decrementAndGet();
                return done.incrementAndGet();
            });
            return first + " " + done;
        };
    }

    @Test
    void aDeployMayChangeALimitTheReadsOfTheTimeAndAnEmptyResult(@TempDir Path dir) {
        String id = register(mapping(4));
        var stamps = new HashSet<Instant>();
        int[] limits = {4, 1, 5, 2};
        for (int round = 0; round < limits.length; round++) {
            SCRIPTS.put(id, mapping(limits[round]));
            try (Engine engine = builder().directory(dir).open()) {
                Run<String> run = round == 0 ? engine.start(SCRIPT, id, 0) : engine.get(SCRIPT, id);
                Collections.nCopies(5, 0).forEach(value -> run.signal(POKE, value));
                int expected = 500 * (round + 1) + limits[round];
                eventually(() -> progress.get() == expected || run.describe().held() != null);
                assertEquals(null, run.describe().heldText());
                stamps.add(stamp);
                if (round == 3) {
                    Collections.nCopies(4, 0).forEach(value -> run.signal(POKE, value));
                    assertEquals("null 24", run.result());
                }
            }
        }
        assertEquals(1, stamps.size());
    }

    @Test
    void aRunIsHeldUntilABuildHasTheClassThatItSaw(@TempDir Path dir) {
        String id = register(ctx -> {
            try {
                return failWith(ctx, new Declined(51));
            } catch (Declined e) {
                mark(ctx, "declined");
                return e.code + ctx.waitFor(POKE);
            }
        });
        String old = "shop.payments.Declined";
        try (Engine engine = builder()
                .directory(dir)
                .setting("build", "a")
                .error(old, Declined.class)
                .open()) {
            Run<String> run = engine.start(SCRIPT, id, 0);
            eventually(() -> marksOf(run).equals("declined"));
        }
        try (Engine engine = builder().directory(dir).setting("build", "b").open()) {
            Run<String> run = engine.get(SCRIPT, id);
            run.signal(POKE, 1);
            String text = heldText(run);
            assertTrue(text.contains("as " + old + " in build a"), text);
        }
        try (Engine engine = builder()
                .directory(dir)
                .setting("build", "c")
                .error(old, Declined.class)
                .open()) {
            assertEquals("52", engine.get(SCRIPT, id).result());
        }
    }
}
