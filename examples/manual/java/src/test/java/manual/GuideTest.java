package manual;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.time.Duration.ofDays;
import static java.time.Duration.ofHours;
import static java.time.Duration.ofMinutes;

import fusee.Engine;
import fusee.Reuse;
import fusee.Run;
import fusee.StartOptions;
import fusee.TestEngine;
import fusee.Workflow;
import fusee.errors.WorkflowCancelledException;
import fusee.errors.WorkflowFailedException;
import fusee.errors.WorkflowTerminatedException;
import fusee.errors.WorkflowTimedOutException;
import fusee.report.RunStatus;

import manual.Workflows.Order;

import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

import tools.jackson.databind.JsonNode;

import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.io.PrintStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.logging.Logger;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/** The programs do what their pages say. tests/manual/start_checks.py runs Shop and Replica. */
@Timeout(300)
class GuideTest {
    private static final Order TEA = new Order("tea", 990);
    private static final PrintStream CONSOLE = System.out;
    private static final Workflow<Void, Void> LOGGED =
            Workflow.of("logged", Void.class, Void.class);
    private static final Workflow<Share, Share> SHARE =
            Workflow.of("share", Share.class, Share.class);

    record Share(Values.Fraction part, Values.Customer customer) {}

    /** The tests share it, so each ends the runs and the schedules that it starts. */
    private static TestEngine engine;

    private final ByteArrayOutputStream output = new ByteArrayOutputStream();

    @TempDir
    Path folder;

    @BeforeAll
    static void open() {
        engine = TestEngine.open(Engine.builder()
                .workflow(Cancellation.PURCHASE, Cancellation::purchase)
                .workflow(Cancellation.RENTAL, Cancellation::rental)
                .workflow(Children.PARCEL, Children::parcel)
                .workflow(Children.ORDER, Children::order)
                .workflow(Children.LARGE_ORDER, Children::largeOrder)
                .workflow(Children.TRIP, Children::trip)
                .workflow(Children.REGISTER, Children::register)
                .workflow(Children.AUDIT, Children::audit)
                .workflow(Messages.EXPENSE, Messages::expense)
                .workflow(Messages.BATCH, Messages::batch)
                .workflow(Messages.DELIVERY, Messages::delivery)
                .workflow(Messages.CART, Messages::cart)
                .workflow(Messages.SIGNUP, Messages::signup)
                .workflow(Queueing.REPORT, Queueing::report)
                .workflow(Replay.OFFER, Replay::offer)
                .workflow(Scheduling.SUMMARY, Scheduling::summary)
                .workflow(Steps.PAY, Steps::pay)
                .workflow(Steps.DEPOSIT, Steps::deposit)
                .workflow(Steps.TOTAL, Steps::total)
                .workflow(Steps.SHIP_ALL, Steps::shipAll)
                .workflow(Steps.CATALOG, Steps::catalog)
                .workflow(Streams.BOOKING, Streams::booking)
                .workflow(Streams.CHAT, Streams::chat)
                .workflow(Timers.TRIAL, Timers::trial)
                .workflow(Timers.REMINDER, Timers::reminder)
                .workflow(Timers.BARGAIN, Timers::bargain)
                .workflow(Values.OVERDUE, Values::overdue)
                .workflow(Values.EXPORT, Values::export)
                .workflow(Workflows.CHECKOUT, Workflows::checkout)
                .workflow(Workflows.SUBSCRIPTION, Workflows::subscription)
                .workflow(LOGGED, Replay::trial)
                .workflow(SHARE, (ctx, share) -> share));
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

    @Test
    void theEngineServesItsOwnPool() {
        try (Engine own = Engine.builder()
                .inMemory()
                .workflow(Pools.PUBLISH, Pools::publish)
                .open()) {
            Pools.takeWork(own);
            assertEquals("film.mp4", own.start(Pools.PUBLISH, "a", "film").result());
        }
    }

    /** Returns the lines since the last call. */
    private List<String> printed() {
        List<String> lines = output.toString(UTF_8).lines().toList();
        output.reset();
        return lines;
    }

    private void assertPrinted(String... lines) {
        assertEquals(List.of(lines), printed());
    }

    private static <I, O> Run<O> start(Workflow<I, O> workflow, I input) {
        return engine.start(
                workflow, workflow.name() + "-1", input, new StartOptions().withReuse(Reuse.ALLOW));
    }

    private static <I, O> O run(Workflow<I, O> workflow, I input) {
        return start(workflow, input).result();
    }

    @Test
    void anOfferHasItsRecordedValues() {
        String text = run(Replay.OFFER, "tea");
        assertTrue(text.matches("offer \\d{4}/[-0-9a-f]{36}: (250|300)"), text);
        assertPrinted(text);
    }

    @Test
    void aReplayDoesNotLogAgain() {
        var lines = new CopyOnWriteArrayList<String>();
        Logger logger = Logger.getLogger("fusee");
        logger.setFilter(line -> lines.add(line.getMessage()));
        var run = start(LOGGED, null);
        engine.skip(ofDays(1));
        engine.crash();
        run.result();
        logger.setFilter(null);
        assertEquals(List.of("run logged-1: the trial has begun"), lines);
    }

    @Test
    void aRunIsStartedExportedAndReplayed() throws Exception {
        Workflows.start(folder.resolve("data"));
        assertPrinted("charging 990", "shipped tea");
        String fusee = System.getenv().getOrDefault("FUSEE_COMMAND", "fusee");
        var export = new ProcessBuilder(fusee, "export", "journals", "--dir", "data");
        assertEquals(0, export.directory(folder.toFile()).start().waitFor());
        TestingTest.replay(folder.resolve("journals"));
    }

    @Test
    void aRepeatedOrderChargesOnce() {
        for (int i = 0; i < 2; i++) {
            Workflows.placeOrder(engine, "repeated", TEA);
            engine.skip(ofMinutes(1));
        }
        assertPrinted("charging 990");
    }

    @Test
    void eachOutcomeIsToldApart() {
        // The timeout is in real time, so a simulated run would end before it.
        try (Engine real = Engine.builder()
                .inMemory()
                .workflow(Workflows.CHECKOUT, Workflows::checkout)
                .open()) {
            real.start(Workflows.CHECKOUT, "late", TEA, new StartOptions().withDelay(ofHours(1)));
            assertEquals("in progress", Workflows.outcome(real, "late"));
            Workflows.placeOrder(real, "light", TEA);
            Workflows.placeOrder(real, "heavy", new Order("piano", 1));
            real.get(Workflows.CHECKOUT, "late").terminate("a duplicate");
            Map.of("late", "stopped", "light", "shipped tea", "heavy", "failed", "other", "unknown")
                    .forEach((id, expected) -> {
                        var outcomes = Stream.generate(() -> Workflows.outcome(real, id));
                        assertEquals(
                                Optional.of(expected),
                                outcomes.dropWhile("in progress"::equals).findFirst());
                    });
        }
    }

    @Test
    void ordersAreFoundByTheirCustomer() {
        Workflows.orderFor(engine, "acme", "first", TEA);
        Workflows.orderFor(engine, "globex", "second", TEA);
        engine.skip(ofMinutes(1));
        assertEquals(List.of("first"), Workflows.ordersOf(engine, "acme"));
    }

    @Test
    void aSubscriptionContinuesWithANewPrice() {
        start(Workflows.SUBSCRIPTION, 900);
        engine.skip(ofDays(350));
        assertEquals(Collections.nCopies(12, "charging 900"), printed());
        engine.skip(ofDays(15));
        engine.get("subscription-1").terminate("the test ends");
        assertPrinted("charging 1000");
    }

    @Test
    void theTenantReachesTheStep() {
        assertEquals("hello, acme", Workflows.greetTenant());
    }

    @Test
    void aChargeHasFiveAttemptsAndOneKey() {
        Steps.bank.outages.set(9);
        assertEquals("needs attention", run(Steps.PAY, 990));
        assertEquals("payment-990", run(Steps.PAY, 990));
        assertEquals(Map.of("pay-1/1/1", 990, "pay-1/2/1", 990), Steps.bank.payments);
    }

    @Test
    void aDeclinedCardIsNotTriedAgain() {
        assertEquals("declined", run(Steps.DEPOSIT, 50_001));
        assertEquals("authorized", run(Steps.DEPOSIT, 990));
        assertEquals(List.of(50_001, 990), engine.calls("authorize", Integer.class));
    }

    @Test
    void parallelStepsReturnTheirResults() {
        assertEquals(700, run(Steps.TOTAL, null));
        assertEquals(List.of("shipped a", "shipped b"), run(Steps.SHIP_ALL, List.of("a", "b")));
    }

    @Test
    void anImportResumesAtItsHeartbeat() {
        assertEquals(3, run(Steps.CATALOG, 3));
        assertPrinted("importing 0", "importing 1", "importing 2");
    }

    @Test
    void aDelayedTrialLastsTwoWeeks() {
        Timers.startLater(engine);
        engine.skip(ofHours(1));
        assertPrinted();
        engine.skip(ofDays(14));
        assertPrinted("welcome");
        engine.skip(ofHours(2));
        assertPrinted("your trial has ended");
    }

    @Test
    void aReminderComesAnHourEarly() {
        start(Timers.REMINDER, engine.now().plus(ofHours(2)));
        engine.skip(ofMinutes(59));
        assertPrinted();
        engine.skip(ofMinutes(2));
        assertPrinted("see you in an hour");
    }

    @Test
    void pollingEndsAtTheTimeLimitABargainOrTheDeadline() {
        Timers.startWithLimit(engine);
        assertThrows(WorkflowTimedOutException.class, engine.get("bargain-1")::result);
        assertTrue(run(Timers.BARGAIN, "tea"));
        assertFalse(run(Timers.BARGAIN, "cocoa"));
        assertEquals(24, Collections.frequency(engine.calls("price", String.class), "cocoa"));
    }

    @Test
    void anExpenseIsApproved() {
        var run = start(Messages.EXPENSE, null);
        Messages.approve(engine);
        assertEquals("paid", run.result());
    }

    @Test
    void signalsFillOneBatchAfterAnother() {
        for (var items : List.of(List.of("a", "b", "c"), List.of("d", "e", "f"))) {
            items.forEach(item -> Messages.add(engine, item));
            assertEquals(items, engine.get(Messages.BATCH, "batch-1").result());
        }
    }

    @Test
    void aQueryFollowsADelivery() {
        var run = start(Messages.DELIVERY, null);
        assertEquals("on its way", Messages.track(engine));
        run.result();
        assertEquals("delivered", Messages.track(engine));
    }

    @Test
    void aCartAcceptsAndRejectsItems() {
        var run = start(Messages.CART, null);
        assertEquals("rejected", Messages.addToCart(engine, ""));
        assertEquals("1 in the cart", Messages.addToCart(engine, "tea"));
        assertEquals(List.of("tea"), run.result());
    }

    @Test
    void aLinkConfirmsASignup() {
        var run = start(Messages.SIGNUP, null);
        engine.skip(ofHours(1));
        Messages.confirm(engine, printed().get(0).split("/confirm/", 2)[1]);
        assertTrue(run.result());
    }

    @Test
    void childrenReturnResultsAndFailures() {
        assertEquals("shipped tea", run(Children.ORDER, "tea"));
        assertEquals(
                List.of("failed", "shipped tea"),
                run(Children.LARGE_ORDER, List.of("piano", "tea")));
    }

    @Test
    void aRunSignalsItsChildAndAnotherRun() {
        var other = start(Messages.EXPENSE, null);
        run(Children.AUDIT, other.id());
        assertEquals("rejected", other.result());
        assertEquals("paid", run(Children.TRIP, null));
    }

    @Test
    void anAbandonedChildOutlivesItsParent() {
        run(Children.REGISTER, null);
        engine.get("register-1-trial").result();
        assertPrinted("welcome", "your trial has ended");
    }

    @Test
    void aSagaUndoesOnlyAFailedPurchase() {
        assertEquals("shipped tea", run(Cancellation.PURCHASE, "tea"));
        assertPrinted("reserving tea", "charging 990");
        assertThrows(WorkflowFailedException.class, () -> run(Cancellation.PURCHASE, "piano"));
        assertPrinted(
                "reserving piano", "charging 990", "refunding payment-990", "releasing piano");
    }

    @Test
    void aCancellationDuringTheChargeRefundsIt() {
        try (var own = TestEngine.open(
                Engine.builder().workflow(Cancellation.RENTAL, Cancellation::rental))) {
            own.stub("charge", Integer.class, cents -> {
                own.skip(ofHours(1));
                return "slow";
            });
            var run = own.start(Cancellation.RENTAL, "rental-1", 990);
            own.skip(ofMinutes(1));
            Cancellation.cancel(own);
            assertThrows(WorkflowCancelledException.class, run::result);
        }
        assertPrinted("refunding slow");
    }

    @Test
    void aTerminatedRentalIsNotRefunded() {
        var run = start(Cancellation.RENTAL, 990);
        engine.skip(ofDays(1));
        Cancellation.terminate(engine);
        assertThrows(WorkflowTerminatedException.class, run::result);
        assertPrinted("charging 990");
    }

    @Test
    void aPausedRentalEndsOnceItIsResumed() {
        var run = start(Cancellation.RENTAL, 990);
        engine.skip(ofDays(1));
        Cancellation.setPaused(engine, true);
        engine.skip(ofDays(8));
        assertEquals(RunStatus.RUNNING, run.describe().status());
        Cancellation.setPaused(engine, false);
        engine.skip(ofMinutes(1));
        assertEquals(RunStatus.COMPLETED, run.describe().status());
    }

    @Test
    void urgentWorkGoesFirstAndCustomersTakeTurns() {
        try (Engine real = Queueing.openEngine(folder)) {
            real.queues().pause("reports", "to fill it");
            Queueing.enqueue(real, "acme", "a1");
            Queueing.enqueue(real, "acme", "a2");
            Queueing.enqueue(real, "globex", "g1");
            Queueing.enqueueUrgent(real);
            Queueing.slowDown(real);
            real.get("report-a2").result();
        }
        String order = String.join(" ", printed());
        assertTrue(order.matches("urgent (a1 g1|g1 a1) a2"), order);
    }

    @Test
    void onlyTheLastDraftRuns() {
        Queueing.saveDraft(engine, "dra");
        Queueing.saveDraft(engine, "draft");
        engine.skip(ofMinutes(1));
        assertPrinted("draft");
    }

    @Test
    void limitsBoundConcurrencyAndRate() {
        var builder = Engine.builder()
                .workflow(Queueing.RESTOCK, Queueing::restock)
                .workflow(Queueing.BILL, Queueing::bill);
        try (var own = TestEngine.open(builder)) {
            own.stub("reserve", String.class, item -> {
                own.skip(ofMinutes(1));
                return null;
            });
            for (int n = 0; n < 5; n++) {
                own.start(Queueing.RESTOCK, "restock-" + n, "tea");
                own.start(Queueing.BILL, "bill-" + n, 990);
            }
            own.skip(Duration.ofMillis(1500));
            assertEquals(3, own.calls("reserve", String.class).size());
            assertPrinted("charging 990", "charging 990");
            own.skip(ofHours(1));
        }
    }

    @Test
    void schedulesFireUntilTheyAreStopped() {
        Scheduling.nightly(engine);
        Scheduling.trigger(engine);
        engine.skip(Duration.ofSeconds(1));
        assertEquals(1, printed().size());
        Instant first = Instant.parse("2025-01-01T00:00:00Z");
        Scheduling.backfill(engine, first, first.plus(ofDays(2)));
        engine.skip(Duration.ofSeconds(10));
        assertPrinted("sales in eu up to 2025-01-01", "sales in eu up to 2025-01-02");

        Scheduling.hourly(engine);
        engine.skip(ofDays(1));
        Scheduling.stop(engine);
        engine.skip(ofDays(2));
        var regions = printed().stream().map(line -> line.split(" ", 4)[2]).sorted();
        assertEquals("eu" + "us".repeat(24), regions.collect(Collectors.joining()));
    }

    @Test
    void readersGetAllProgressOrTheLatest() {
        run(Streams.BOOKING, null);
        Streams.follow(engine);
        Streams.showLatest(engine);
        assertPrinted("charging 990", "charging", "booked", "booked");
    }

    @Test
    void aReaderDropsTheTokensOfAFailedAttempt() {
        start(Streams.CHAT, "How do I get to Bern?");
        assertEquals("Take the train.", Streams.readAnswer(engine));
    }

    @Test
    void valuesComeBackWithTheirTypes() throws IOException {
        Instant due = Instant.parse("2026-06-02T00:00:00Z");
        assertEquals(
                new Values.Invoice(List.of("tea"), 1240, due.plus(ofDays(7))),
                run(Values.OVERDUE, new Values.Invoice(List.of("tea"), 990, due)));
        var stored = Map.of("part", "1/3", "customer", Map.of("name", "acme"));
        JsonNode json = run(Workflow.of("share", Object.class, JsonNode.class), stored);
        assertEquals("1/3", json.get("part").asString());
        assertEquals(
                new Share(new Values.Fraction(1, 3), new Values.Customer("acme", null)),
                engine.get(SHARE, "share-1").result());
        assertEquals(8_000_000, Files.size(Path.of(run(Values.EXPORT, folder.toString()))));
    }
}
