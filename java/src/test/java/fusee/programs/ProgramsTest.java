package fusee.programs;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import fusee.Engine;
import fusee.Run;
import fusee.Task;
import fusee.TestEngine;
import fusee.Workflow;
import java.io.File;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.atomic.AtomicReference;
import java.util.logging.Logger;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** The programs of this package run with default settings, through crashes, without a hold or a warning. */
class ProgramsTest {
    private static final TestEngine.Faults FAULTS = new TestEngine.Faults(0.3, 0, 0.2);

    /** A program whose seed has brought no crash runs again with the next one. */
    private static final int SPARE_SEEDS = 12;

    /** Gives each program its own seed, and so an empty machine. All share one host. */
    private static void runAll(List<Program> programs) {
        var warnings = new CopyOnWriteArrayList<String>();
        Logger logger = Logger.getLogger("fusee.programs");
        logger.setFilter(line -> !warnings.add(line.getMessage()));
        Engine.Builder builder = Engine.builder().logger(System.getLogger(logger.getName()));
        programs.forEach(program -> program.register(builder));
        var waiting = new ArrayDeque<>(programs);
        var current = new AtomicReference<>(programs.get(0));
        try {
            TestEngine.forSeeds(builder, FAULTS, programs.size() + SPARE_SEEDS, engine -> {
                if (waiting.isEmpty()) {
                    return;
                }
                current.set(waiting.peek());
                current.get().check(engine);
                if (engine.crashes() > 0) {
                    waiting.remove();
                }
                engine.list("").forEach(run -> assertNull(run.held(), run.id() + " is held"));
                assertEquals(List.of(), warnings);
            });
            assertEquals(List.of(), warnings);
            assertEquals(0, waiting.size());
        } catch (AssertionError e) {
            throw new AssertionError(
                    current.get().getClass().getSimpleName() + " fails: " + e.getMessage() + "\n" + warnings, e);
        } finally {
            logger.setFilter(null);
        }
    }

    /** Its check passes. Its lost task holds the run, and its ignored cancellation is a warning. */
    private record Wrong(boolean losesTask) implements Program {
        static final Workflow<Void, Void> WRONG = Workflow.of("wrong", Void.class, Void.class);

        @Override
        public void register(Engine.Builder builder) {
            builder.workflow(WRONG, (ctx, none) -> {
                if (losesTask) {
                    ctx.fork(() -> ctx.step("lost", () -> 1));
                    ctx.fork(() -> 0).get();
                } else {
                    Task<Void> task = ctx.fork(() -> ctx.sleep(Duration.ofDays(1)));
                    ctx.shield(() -> ctx.await(task::isDone));
                }
                return null;
            });
        }

        @Override
        public void check(TestEngine engine) {
            Run<Void> run = engine.start(WRONG, "wrong-1", null);
            if (!losesTask) {
                run.cancel("");
            }
        }
    }

    @ParameterizedTest
    @CsvSource({"true, wrong-1 is held", "false, [ignored-cancellation]"})
    void aWrongProgramFailsThatTest(boolean losesTask, String expected) {
        String text = assertThrows(AssertionError.class, () -> runAll(List.of(new Wrong(losesTask))))
                .getMessage();
        assertTrue(text.contains(expected), text);
    }

    @Test
    void correctProgramsRunWithoutAHoldOrAWarning() throws Exception {
        var programs = new ArrayList<Program>();
        for (String file : Stream.of(new File("src/test/java/fusee/programs").list())
                .sorted()
                .toList()) {
            Class<?> type = Class.forName("fusee.programs." + file.replace(".java", ""));
            if (Program.class.isAssignableFrom(type) && !type.isInterface()) {
                programs.add((Program) type.getDeclaredConstructor().newInstance());
            }
        }
        assertTrue(programs.size() >= 30);
        runAll(programs);
    }
}
