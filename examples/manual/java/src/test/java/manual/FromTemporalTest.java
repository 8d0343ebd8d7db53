package manual;

import static manual.FromTemporal.DEBOUNCER;
import static manual.FromTemporal.DELETED;
import static manual.FromTemporal.DROP_MIRROR;
import static manual.FromTemporal.MANAGER;
import static manual.FromTemporal.MIRROR;
import static manual.FromTemporal.PAYMENT;
import static manual.FromTemporal.STOP;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import static java.nio.charset.StandardCharsets.UTF_8;

import fusee.Engine;
import fusee.Run;
import fusee.Step;
import fusee.TestEngine;
import fusee.Workflow;
import fusee.errors.WorkflowCancelledException;

import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.io.PrintStream;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.Semaphore;

/** The recipes of the page on Temporal work with default settings, and across a crash. */
@Timeout(300)
class FromTemporalTest {
    private static final PrintStream CONSOLE = System.out;
    private static final Workflow<String, String> WAITING =
            Workflow.of("waiting", String.class, String.class);

    /** The tests share it, because each host takes a second to start. */
    private static TestEngine engine;

    private final ByteArrayOutputStream output = new ByteArrayOutputStream();

    /** The step of {@link #openWaiting} releases a permit when it begins, and when it ends. */
    private final Semaphore events = new Semaphore(0);

    @BeforeAll
    static void open() {
        engine = TestEngine.open(Engine.builder()
                .workflow(PAYMENT, FromTemporal::payment)
                .workflow(DEBOUNCER, FromTemporal::debouncer)
                .workflow(MANAGER, FromTemporal::manager)
                .workflow(MIRROR, FromTemporal::mirror)
                .workflow(DROP_MIRROR, FromTemporal::dropMirror));
    }

    @AfterAll
    static void close() {
        System.setOut(CONSOLE);
        engine.close();
    }

    @BeforeEach
    void capture() {
        System.setOut(new PrintStream(output, true, UTF_8));
    }

    /** Compares the lines since the last call, without those of the log. */
    private void assertPrinted(String... lines) {
        List<String> printed = output.toString(UTF_8)
                .lines()
                .filter(line -> line.matches("(payment/|waiting/|syncing|day |dropping ).*"))
                .toList();
        output.reset();
        assertEquals(List.of(lines), printed);
    }

    @Test
    void eachFailedAttemptIsReportedOnce() {
        Run<String> run = engine.start(PAYMENT, "payment-1", 990);
        engine.skip(Duration.ofSeconds(1));
        assertPrinted("payment/charge, attempt 1: no answer");
        engine.crash();
        assertEquals("paid 990", run.result());
        assertPrinted("payment/charge, attempt 2: no answer");
    }

    @Test
    void theDebouncerSyncsOnceAfterItsLastSignal() {
        FromTemporal.markChanged(engine, "thread");
        assertEquals(1, engine.get(DEBOUNCER, "thread").result());
        assertPrinted("syncing");

        FromTemporal.markChanged(engine, "thread");
        engine.skip(Duration.ofSeconds(30));
        FromTemporal.markChanged(engine, "thread");
        engine.crash();
        engine.skip(Duration.ofMinutes(1));
        assertPrinted();
        assertEquals(1, engine.get(DEBOUNCER, "thread").result());
        assertPrinted("syncing");
    }

    @Test
    void theManagerContinuesUntilItIsStoppedOrCancelled() {
        Run<Integer> run = engine.start(MANAGER, "manager-1", 1);
        engine.skip(Duration.ofHours(36));
        engine.crash();
        engine.skip(Duration.ofDays(1));
        engine.get(MANAGER, "manager-1").signal(STOP);
        assertEquals(3, run.result());
        assertPrinted("day 1", "day 2", "day 3");

        Run<Integer> cancelled = engine.start(MANAGER, "manager-2", 1);
        engine.skip(Duration.ofHours(1));
        cancelled.cancel("");
        assertThrows(WorkflowCancelledException.class, cancelled::result);
        assertPrinted("day 1");
    }

    @Test
    void theMirrorReturnsTheResultOfItsChild() {
        Run<String> run = engine.start(MIRROR, "mirror-1", "orders");
        run.signal(DELETED);
        engine.skip(Duration.ofMinutes(1));
        engine.crash();
        assertEquals("dropped orders", run.result());
        assertEquals("dropped orders", engine.get(DROP_MIRROR, "mirror-1-drop").result());
        assertPrinted("dropping orders");
    }

    /** Opens an engine whose workflow has a reported step, which polls until it is interrupted. */
    private Engine openWaiting(String drain, Runnable poll) {
        var reported = FromTemporal.reported(String.class, String.class, input -> {
            try {
                while (true) {
                    poll.run();
                    Thread.sleep(10);
                }
            } catch (InterruptedException e) {
                throw new IOException("stopped", e);
            }
        });
        var step = Step.typed(String.class, String.class, input -> {
            events.release();
            try {
                return reported.apply(input);
            } finally {
                events.release();
            }
        });
        return Engine.builder()
                .inMemory()
                .setting("drain", drain)
                .workflow(WAITING, (ctx, input) -> ctx.step("wait", step, input))
                .open();
    }

    @Test
    void aStoppedStepIsReportedUnlessItsProcessCloses() throws InterruptedException {
        try (Engine own = openWaiting("1ms", () -> {})) {
            Run<String> run = own.start(WAITING, "cancelled", "");
            events.acquire();
            run.cancel("");
            events.acquire();
            assertPrinted("waiting/wait, attempt 1: stopped");

            own.start(WAITING, "closed", "");
            events.acquire();
        }
        events.acquire();
        assertPrinted();
    }

    @Test
    void aStepThatLeavesDuringTheDrainIsNotReported() throws InterruptedException {
        try (Engine own = openWaiting("1m", () -> Step.current().stopIfClosing())) {
            own.start(WAITING, "closed", "");
            events.acquire();
        }
        events.acquire();
        assertPrinted();
    }
}
