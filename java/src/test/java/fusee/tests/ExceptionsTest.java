package fusee.tests;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;

import fusee.ApplicationException;
import fusee.Engine;
import fusee.NonRetryable;
import fusee.Retry;
import fusee.Step;
import fusee.StepOption;
import fusee.StepOptions;
import fusee.TestEngine;
import fusee.errors.EncodeException;
import fusee.errors.PayloadTooLargeException;
import fusee.errors.RetriesExhaustedException;
import fusee.errors.StepException;
import fusee.errors.StepTimeoutException;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.math.BigDecimal;
import java.sql.SQLException;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.TimeUnit;
import java.util.function.Function;
import java.util.stream.Stream;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;

class ExceptionsTest extends Scripts {
    @AutoClose
    static final TestEngine engine = TestEngine.open(builder().error("SoldOut", SoldOut.class));

    static final class SoldOut extends IllegalStateException implements NonRetryable {}

    static final class Detailed extends RuntimeException {
        final String token;
        final List<BigDecimal> amounts = List.of(new BigDecimal("19.90"));

        Detailed(String token) {
            super("no");
            this.token = token;
        }

        @Override
        public String getMessage() {
            return "the bank says " + super.getMessage();
        }
    }

    /** Returns what the workflow makes of the exception that it gets for a step's. */
    private static String caught(Exception original, Function<RuntimeException, Object> look, StepOption... options) {
        return start(engine, ctx -> {
                    try {
                        return failWith(ctx, original, options);
                    } catch (RuntimeException e) {
                        return look.apply(e);
                    }
                })
                .result();
    }

    @Test
    void aCopyHasItsClassItsMessageItsUnmaskedFieldsAndItsStack() {
        assertEquals(
                "[the bank says no, password=tok_1, [19.90], ExceptionsTest.java]",
                caught(
                        new Detailed("password=tok_1"),
                        e -> List.of(
                                e.getMessage(),
                                ((Detailed) e).token,
                                ((Detailed) e).amounts,
                                e.getStackTrace()[0].getFileName())));
        assertEquals("java.lang.NullPointerException: x", caught(new NullPointerException("x"), e -> e));
    }

    @Test
    void aCheckedExceptionIsTheCause() {
        assertEquals(
                "java.io.IOException: gone",
                caught(new IOException("gone"), e -> ((ApplicationException) e).getCause()));
        assertEquals(
                "40001", caught(new SQLException("locked", "40001"), e -> ((SQLException) e.getCause()).getSQLState()));
        var missing = new UncheckedIOException(new java.nio.file.NoSuchFileException("a"));
        assertEquals(missing + " a", caught(missing, e -> e + " " + e.getCause().getMessage()));
        var unparsed = assertThrows(RuntimeException.class, () -> Instant.parse(missing.getMessage()));
        assertEquals(unparsed.toString(), caught(unparsed, e -> e));
    }

    @Test
    void anErrorOfAnotherLanguageGetsItsRegisteredClass() {
        assertEquals("true", caught(new ApplicationException("SoldOut", "none left"), e -> e instanceof SoldOut));
        assertEquals(
                "java.lang.String",
                caught(new ApplicationException("java.lang.String", ""), e -> ((ApplicationException) e).type()));
    }

    @Test
    void aClientFindsTheRootOfALongChain() {
        var original = Stream.<RuntimeException>iterate(
                        new Declined(Long.MAX_VALUE), cause -> new IllegalStateException("layer", cause))
                .skip(20)
                .findFirst()
                .orElseThrow();
        var run = start(engine, ctx -> failWith(ctx, original, Retry.attempts(2)));
        assertEquals("RetriesExhausted", causeOf(run, StepException.class).type());
        assertEquals(Long.MAX_VALUE, causeOf(run, Declined.class).code);
    }

    @Test
    void anErrorIsRetriedAndVerdictsSteerTheRetries() {
        var run = start(engine, ctx -> {
            Instant began = ctx.now();
            try {
                ctx.run(
                        "flaky",
                        () -> {
                            switch (Step.current().attempt()) {
                                case 1 -> throw new AssertionError("oops");
                                case 2 -> throw Step.retryAfter(new IOException(), Duration.ofHours(5));
                                default -> throw Step.retryAfter(new SoldOut(), HOUR);
                            }
                        },
                        Retry.unlimited().withInitial(HOUR).withJitter(0));
                return "no exception";
            } catch (SoldOut e) {
                return Duration.between(began, ctx.now()).toHours();
            }
        });
        assertEquals("6", run.result());
        assertEquals("4", caught(Step.nonRetryable(new Declined(4)), e -> ((Declined) e).code, Retry.attempts(2)));
        assertEquals(
                "5",
                caught(Step.retryAfter(new Declined(5), HOUR), e -> ((Declined) e.getCause()).code, Retry.attempts(2)));
    }

    @Test
    void laterOptionsAddToEarlierOnes() {
        var run = start(engine, ctx -> {
            ctx.run(
                    "slow",
                    () -> engine.skip(HOUR),
                    new StepOptions().withTimeout(Duration.ofMinutes(1)),
                    Retry.attempts(2));
            return "";
        });
        assertInstanceOf(
                StepTimeoutException.class,
                causeOf(run, RetriesExhaustedException.class).getCause());
    }

    @Test
    void aResultThatCannotBeStoredIsNotRetried() {
        try (var lenient = TestEngine.open(builder().strict(false))) {
            causeOf(start(lenient, ctx -> ctx.step("bad", () -> "\ud83d", Retry.attempts(3))), EncodeException.class);
            causeOf(
                    start(lenient, ctx -> ctx.step("bad", () -> "x".repeat(5 << 20), Retry.attempts(3))),
                    PayloadTooLargeException.class);
            assertEquals(2, lenient.calls("bad", Void.class).size());
        }
        assertEquals("cut ?", caught(new IllegalStateException("cut \ud83d"), Throwable::getMessage));
    }

    @Test
    void aTaskThatHasFailedCanBeAwaitedLater() {
        var run = start(engine, ctx -> {
            var task = ctx.fork(() -> failWith(ctx, new Declined(9)));
            return sleep(ctx) + task.get();
        });
        assertEquals(9, causeOf(run, Declined.class).code);
    }

    static class Base extends RuntimeException {
        private int code = 500;

        int baseCode() {
            return code;
        }
    }

    static final class Odd extends Base {
        private int code = 51;
        Object[] arguments = {(Runnable) () -> {}};
        Throwable rollback;
        Comparable<?> status = TimeUnit.DAYS;
    }

    @Test
    void aFieldThatCannotBeStoredDoesNotChangeTheClass() {
        assertEquals(
                "[51, 500, null, null, DAYS]",
                caught(
                        (Odd) new Odd().initCause(new IOException()),
                        e -> e instanceof Odd odd
                                ? Arrays.asList(odd.code, odd.baseCode(), odd.arguments, odd.rollback, odd.status)
                                : e));
        contains(LOG, "the field arguments is null");
    }

    static final class Many extends RuntimeException {
        final List<Throwable> errors = new ArrayList<>();
        final List<Declined> declines = new ArrayList<>();
        Exception rollback;

        Many(Throwable... errors) {
            this.errors.addAll(List.of(errors));
        }
    }

    @Test
    void theExceptionsInAFieldKeepTheirClasses() {
        assertEquals(
                "[[java.lang.IllegalStateException: a], []]",
                caught(
                        new Many(new IllegalStateException("a")),
                        e -> Arrays.asList(((Many) e).errors, ((Many) e).declines)));

        var cause = new Declined(1);
        var many = new Many(cause, new IOException("b", new Declined(2)), new Many(new Declined(3)));
        many.initCause(cause);
        many.declines.add(new Declined(4));
        many.rollback = new SQLException("locked", "40001");
        assertEquals("[1, 2, 3, 4, 40001]", caught(many, e -> {
            var copy = (Many) e;
            return List.of(
                    ((Declined) copy.errors.get(0)).code,
                    ((Declined) ((IOException) copy.errors.get(1)).getCause()).code,
                    ((Declined) ((Many) copy.errors.get(2)).errors.getFirst()).code,
                    copy.declines.getFirst().code,
                    ((SQLException) copy.rollback).getSQLState());
        }));
    }

    @Test
    void aRunBelowFormatLevel9StillLosesTheExceptionsInAField() {
        String filter = "\"$0\" \"$@\" | sed -u -E 's/\"format_level\":[0-9]+/\"format_level\":8/'";
        var many = new Many(new IllegalStateException("a"));
        many.rollback = new Declined(1);
        try (Engine older =
                builder().strict(false).command("sh", "-c", filter, FUSEE).open()) {
            var run = start(older, ctx -> {
                try {
                    return failWith(ctx, many);
                } catch (Many e) {
                    return e.errors + " " + e.rollback;
                }
            });
            // The oldest supported Jackson loses the whole list.
            assertEquals("null null", heldText(run).replace("[java.lang.Throwable: a]", "null"));
        }
    }

    @Test
    void aClientGetsTheExceptionsThatAWorkflowHasCollected() {
        var run = start(engine, ctx -> {
            try {
                return failWith(ctx, new Declined(7), Retry.attempts(2));
            } catch (RetriesExhaustedException e) {
                throw new Many(e);
            }
        });
        var collected = assertInstanceOf(
                RetriesExhaustedException.class, causeOf(run, Many.class).errors.getFirst());
        assertEquals(7, ((Declined) collected.getCause()).code);
    }

    @Test
    void aFieldThatLeadsBackToItsExceptionOrIsTooDeepIsNull() {
        var many = new Many();
        many.errors.addAll(List.of(new IllegalStateException(many), many));
        assertEquals("null", caught(many, e -> ((Many) e).errors));
        contains(LOG, "leads back to an exception that holds it");

        var deep = new Many();
        for (int i = 0; i < 20; i++) {
            deep = new Many(deep);
        }
        assertEquals(
                "9",
                caught(
                        deep,
                        e -> Stream.iterate(
                                        (Many) e,
                                        one -> one != null,
                                        one -> one.errors == null ? null : (Many) one.errors.getFirst())
                                .count()));
        contains(LOG, "more than 8 levels of exceptions");
    }

    static final class Untyped extends RuntimeException {
        final List<Object> details = List.of(new ArithmeticException("a"));
    }

    record Outcome(List<Throwable> errors) {}

    @Test
    void anExceptionThatLosesItsClassIsReported() {
        assertEquals("true", caught(new Untyped(), e -> e instanceof Untyped));
        contains(LOG, "a java.lang.ArithmeticException would come back as a java.util.LinkedHashMap");
        try (Engine strict = builder().open()) {
            var run = start(strict, ctx -> ctx.step("try", () -> new Outcome(List.of(new IllegalStateException("a")))));
            contains(heldText(run), "lossy-value", "IllegalStateException would come back as a java.lang.Throwable");
        }
    }
}
