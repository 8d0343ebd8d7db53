package fusee.tests;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;

import com.fasterxml.jackson.annotation.JsonAutoDetect;
import com.fasterxml.jackson.annotation.JsonIgnore;
import com.fasterxml.jackson.annotation.JsonSubTypes;
import com.fasterxml.jackson.annotation.JsonTypeInfo;
import com.fasterxml.jackson.annotation.JsonValue;
import fusee.DiagnosticAction;
import fusee.Engine;
import fusee.RemoteStep;
import fusee.Run;
import fusee.RunStream;
import fusee.Signal;
import fusee.Step;
import fusee.StepWorker;
import fusee.TestEngine;
import fusee.Update;
import fusee.Workflow;
import fusee.errors.EncodeException;
import fusee.errors.RunNotFoundException;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.locks.ReentrantLock;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** A value whose copy differs from it gives {@code lossy-value} or {@code lost-class}, and no other value does. */
class LossesTest extends Scripts {
    private static final Workflow<Entry, Entry> BOOK = Workflow.of("book", Entry.class, Entry.class);
    private static final RunStream<Entry> ENTRIES = RunStream.of("entries", Entry.class);

    @AutoClose
    static final Engine stopping =
            booking().diagnostic("lost-class", DiagnosticAction.ERROR).open();

    @TempDir
    Path folder;

    static class Entry {
        String note = "secret";

        int cents() {
            return 5;
        }
    }

    static final class Refund extends Entry {
        @Override
        int cents() {
            return -5;
        }
    }

    static final class Marked extends Entry {}

    static final class Detailed extends Entry {
        int reason = 1;
    }

    record Ledger(List<Entry> entries) {}

    record Box(Object value) {}

    record Names(List<String> names) {}

    enum Colour {
        RED
    }

    static final class Page extends ArrayList<String> {
        int next;
        final Object lock = new Object();
        transient int cached = 1;
    }

    @JsonAutoDetect(fieldVisibility = JsonAutoDetect.Visibility.NONE)
    static final class Hidden {
        int cents;
        final ReentrantLock lock = new ReentrantLock();

        @JsonIgnore
        int cached;
    }

    record Email(@JsonValue String text) {}

    @JsonTypeInfo(use = JsonTypeInfo.Id.NAME)
    @JsonSubTypes(@JsonSubTypes.Type(Card.class))
    sealed interface Payment {}

    record Card(String number) implements Payment {}

    private static Engine.Builder booking() {
        return builder().workflow(BOOK, (ctx, entry) -> {
            if (ctx.info().id().equals("continues")) {
                ctx.continueAsNew(BOOK, new Refund());
            }
            return new Refund();
        });
    }

    /** Returns the text of a value's first loss, or an empty text. */
    private static <T> String loss(Class<T> type, T value) {
        var refusal = assertThrows(
                RuntimeException.class, () -> stopping.get(SCRIPT, "nobody").signal(Signal.of("any", type), value));
        assertFalse(refusal.getMessage().contains("secret"), refusal.getMessage());
        return refusal instanceof RunNotFoundException ? "" : refusal.getMessage();
    }

    @Test
    void aLostClassIsNamedWithItsField() {
        assertEquals("", loss(Entry.class, new Entry()), "it has the text of the next value");
        contains(loss(Entry.class, new Refund()), "$Refund would come back as a", "@JsonTypeInfo", "[lossy-value]");
        contains(loss(Ledger.class, new Ledger(List.of(new Entry(), new Marked()))), "$Ledger.entries, a", "$Marked");
        for (Object value : List.of(
                new Entry(),
                Colour.RED,
                List.of(Map.of("key", new Card("secret"))),
                Map.of(Colour.RED, 1),
                Optional.of(new Entry()),
                new Entry[] {new Entry()})) {
            contains(loss(Box.class, new Box(value)), "$Box.value, a fusee.tests.LossesTest$", "[lost-class]");
        }
    }

    @Test
    void byDefaultAnUndeclaredClassOnlyWarnsUnlessItsDataIsLost() {
        record Undeclared(Object value) {}
        var hidden = new Hidden();
        hidden.cents = 5;
        try (Engine engine = builder().open()) {
            Run<String> kept = start(engine, ctx -> ctx.step("a", () -> new Undeclared(new Entry())));
            Run<String> lost = start(engine, ctx -> ctx.step("a", () -> new Undeclared(hidden)));

            assertEquals("Undeclared[value={note=secret}]", heldText(kept));
            eventually(() -> LOG.stream()
                    .anyMatch(line -> line.contains("$1Undeclared.value") && line.endsWith("[lost-class]")));
            contains(heldText(lost), "$Hidden.cents would be lost", "lossy-value");
        }
    }

    @Test
    void aLostFieldIsFoundAfterAValueThatHadZeroThere() {
        var page = new Page();
        var hidden = new Hidden();
        hidden.cached = 1;
        assertEquals("", loss(Names.class, new Names(page)) + loss(Hidden.class, hidden));

        page.next = 2;
        hidden.cents = 5;

        contains(loss(Names.class, new Names(page)), "$Page.next would be lost", "[lossy-value]");
        contains(loss(Hidden.class, hidden), "$Hidden.cents would be lost", "[lossy-value]");
    }

    @Test
    void ownEncodingsAndPlainJsonAreNoLoss() {
        assertEquals("", loss(Payment.class, new Card("4")));
        assertEquals("", loss(Entry.class, new Entry() {}));
        var values = List.of(new Email("a"), 5, Long.MAX_VALUE, 0.5, true, new int[1]);
        assertEquals("", loss(Box.class, new Box(values)));
    }

    @Test
    void aValueWithoutADeclaredTypeIsComparedAsItsOwnClass() {
        for (Entry entry : List.of(new Refund(), new Detailed())) {
            var ledger = new Ledger(List.of(entry));
            var refusal = assertThrows(EncodeException.class, () -> stopping.complete("token", ledger));
            contains(refusal, ".entries", entry.getClass().getName(), "[lossy-value]");
        }
    }

    @Test
    void withoutStrictALossIsLoggedOnceAndTheRunGoesOn() {
        record Simulated(Entry entry) {}
        try (var engine = TestEngine.open(builder().strict(false))) {
            Step.Function<Integer, Simulated> decide = any -> new Simulated(new Refund());
            Run<String> run = start(
                    engine,
                    ctx -> ctx.step("a", decide, 1).entry.cents()
                            + ctx.step("b", decide, 2).entry.cents());
            assertEquals("10", run.result());
        }
        assertEquals(
                1, LOG.stream().filter(line -> line.contains("Simulated.entry")).count());
    }

    @Test
    void asAnErrorALossHoldsItsRunWhereverItIsStored() {
        var ask = Update.of("ask", Integer.class, Entry.class);
        Run<String> asked = start(stopping, ctx -> {
            ctx.onUpdate(ask, any -> new Refund());
            return sleep(ctx);
        });
        var update = CompletableFuture.runAsync(() -> asked.update(ask, 1), task -> new Thread(task).start());
        List<Script> scripts = List.of(
                ctx -> ctx.step("input", Step.typed(Entry.class, Integer.class, Entry::cents), new Refund()),
                ctx -> ctx.step("result", Step.typed(Integer.class, Entry.class, any -> new Refund()), 1),
                ctx -> ctx.step("item", () -> {
                    Step.current().write(ENTRIES, new Refund());
                    return 1;
                }),
                ctx -> ctx.step("details", () -> {
                    Step.current().heartbeat(new Ledger(List.of(new Refund())));
                    return 1;
                }),
                ctx -> ctx.startChild(BOOK, "child", new Refund()).get(),
                ctx -> {
                    ctx.signal("other", Signal.of("entry", Entry.class), new Refund());
                    return 1;
                },
                ctx -> {
                    ctx.write(ENTRIES, new Refund());
                    return 1;
                });
        var runs = new ArrayList<>(
                scripts.stream().map(script -> start(stopping, script)).toList());
        for (String id : List.of("returns", "continues")) {
            runs.add(stopping.get(SCRIPT, stopping.start(BOOK, id, new Entry()).id()));
        }

        assertThrows(EncodeException.class, () -> stopping.start(BOOK, "input", new Refund()));
        contains(heldText(asked), "$Refund", "lossy-value");
        for (Run<String> run : runs) {
            contains(heldText(run), "$Refund", "lossy-value");
            run.retry();
            contains(heldText(run), "$Refund", "lossy-value");
        }
        asked.terminate("the test is over");
        assertThrows(RuntimeException.class, update::join);
    }

    @Test
    void aRestartHoldsTheRunAgainUntilTheSettingIsRelaxed() {
        var cents = Step.typed(Entry.class, Integer.class, Entry::cents);
        String id = register(ctx -> mark(ctx, "a") + ctx.step("input", cents, new Refund()));
        for (int life = 0; life < 2; life++) {
            try (Engine engine = builder().directory(folder).open()) {
                contains(heldText(life == 0 ? engine.start(SCRIPT, id, 0) : engine.get(SCRIPT, id)), "lossy-value");
            }
        }
        try (Engine engine = builder()
                .directory(folder)
                .diagnostic("lossy-value", DiagnosticAction.WARN)
                .open()) {
            assertEquals("a5", engine.get(SCRIPT, id).result());
        }
    }

    @Test
    void asAnErrorOnAStepWorkerALossMakesTheResultUnstorable() throws Exception {
        var decide = RemoteStep.of("java", "decide", Integer.class, Entry.class);
        String address = freeAddress();
        try (Engine engine = builder().setting("api", address).open()) {
            StepWorker worker = StepWorker.builder("http://" + address)
                    .command(FUSEE)
                    .step(decide, any -> new Refund())
                    .open();
            try (worker) {
                contains(heldText(start(engine, ctx -> ctx.step(decide, 1))), "$Refund", "lossy-value");
            }
        }
    }
}
