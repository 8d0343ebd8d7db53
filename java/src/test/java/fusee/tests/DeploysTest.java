package fusee.tests;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import fusee.Engine;
import fusee.Retry;
import fusee.Run;
import fusee.Signal;
import fusee.errors.DirectoryRefusedException;
import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;
import java.util.Collections;
import java.util.HashSet;
import java.util.List;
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
        // No deploy explains the loss.
        try (Engine engine =
                builder().directory(dir).setting("build", "a").strict(false).open()) {
            Run<String> run = engine.get(SCRIPT, id);
            run.signal(Signal.of("other", Integer.class), 1);
            eventually(() -> logOf(run).toString().contains("[missing-error-class]"));
        }
        try (Engine engine = open(dir, "b")) {
            Run<String> run = engine.get(SCRIPT, id);
            run.signal(POKE, 1);
            contains(heldText(run), "as " + old + " in build a", "lost-error-class");
        }
        try (Engine engine = builder()
                .directory(dir)
                .setting("build", "c")
                .error(old, Declined.class)
                .open()) {
            assertEquals("52", engine.get(SCRIPT, id).result());
        }
    }

    record Account(String id) {}

    private static Engine open(Path dir, String build) {
        return builder().directory(dir).setting("build", build).open();
    }

    private String pay(boolean isUp) {
        progress.incrementAndGet();
        if (!isUp) {
            throw new IllegalStateException("the bank is down");
        }
        return "paid";
    }

    @Test
    void aStepThatCannotDecodeItsAcceptedInputWaitsForARollback(@TempDir Path dir) {
        var retry = Retry.unlimited().withInitial(Duration.ofMillis(50)).withFactor(1);
        String id = register(ctx -> ctx.step("pay", (String name) -> pay(false), "ann", retry));
        try (Engine engine = open(dir, "a")) {
            engine.start(SCRIPT, id, 0);
            eventually(() -> progress.get() > 1);
        }

        int before = progress.get();
        SCRIPTS.put(id, ctx -> ctx.step("pay", (Account account) -> pay(true), new Account("ann"), retry));
        var checked = builder().directory(dir).deployCheck(true);
        var refused = assertThrows(DirectoryRefusedException.class, checked.setting("build", "b")::open);
        contains(refused.getMessage(), "step 'pay'", "cannot decode its input");
        try (Engine engine = open(dir, "b")) {
            contains(heldText(engine.get(SCRIPT, id)), "unreadable-input", "Account");
        }

        SCRIPTS.put(id, ctx -> ctx.step("pay", (String name) -> pay(true), "ann", retry));
        try (Engine engine = checked.setting("build", "c").open()) {
            assertEquals("paid", engine.get(SCRIPT, id).result());
        }
        assertEquals(before + 1, progress.get());
    }

    @Test
    void aPatchIsSplitOnlyIfTwoPlacesGetDifferentAnswers(@TempDir Path dir) {
        Script old = ctx -> mark(ctx, "charge") + ctx.waitFor(POKE);
        String split = register(old);
        String loop = register(old);
        try (Engine engine = open(dir, "a")) {
            for (String id : List.of(split, loop)) {
                Run<String> run = engine.start(SCRIPT, id, 0);
                eventually(() -> marksOf(run).equals("charge"));
            }
        }

        SCRIPTS.put(split, ctx -> {
            if (!ctx.patched("later")) {
                mark(ctx, "charge");
            }
            ctx.waitFor(POKE);
            return ctx.patched("later") ? mark(ctx, "charge") : "done";
        });
        SCRIPTS.put(loop, ctx -> {
            while (!ctx.patched("later")) {
                old.run(ctx);
            }
            return "done";
        });
        try (Engine engine = builder().directory(dir).open()) {
            List.of(split, loop).forEach(id -> engine.get(SCRIPT, id).signal(POKE, 1));
            contains(heldText(engine.get(SCRIPT, split)), "split-patch", "DeploysTest.java:");
            assertEquals("charge", marksOf(engine.get(SCRIPT, split)));
            assertEquals("done", engine.get(SCRIPT, loop).result());
        }
    }
}
