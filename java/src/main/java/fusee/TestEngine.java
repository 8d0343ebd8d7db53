package fusee;

import fusee.errors.PayloadException;
import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Predicate;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/**
 * The real engine on a simulated machine, for JUnit or any other test framework.
 *
 * <p>Its clock jumps whenever the test waits for a run, so a month takes no time. {@link #close} replays each run 20
 * times, and fails the test if a call, an input or a result differs. Drive a test from one thread: while one thread waits,
 * the clock may jump ahead of another.
 *
 * <pre>{@code
 * try (TestEngine engine = TestEngine.open(Engine.builder().workflow(CHECKOUT, shop::checkout))) {
 *     engine.stub("charge", Long.class, cents -> "payment-1");
 *     engine.start(CHECKOUT, "order-7", new Order("tea", 990)).result();
 *     assertEquals(List.of(990L), engine.effects("charge", Long.class));
 * }
 * }</pre>
 */
public final class TestEngine extends Client implements AutoCloseable {
    private static final int REPLAYS = 20;

    /**
     * The probability of each fault, from 0 to 1. The seed decides where they occur. At most 20 processes end in one test.
     *
     * @param crash the process crashes around a step, an answer to a client, or a write
     * @param flushFail a write to the disk fails, which ends the process
     * @param evict the engine removes a run from memory, and replays it
     */
    public record Faults(double crash, double flushFail, double evict) {
        /** Returns faults that are only crashes. */
        public static Faults crashes(double probability) {
            return new Faults(probability, 0, 0);
        }
    }

    private final Session session;
    private final Map<String, Attempt.Code> stubs;
    private final ServedSteps served;

    /** These fail the test even if the workflow handles the step's exception. */
    private final Set<String> misuses;

    private boolean isClosed;

    private TestEngine(Session session, Map<String, Attempt.Code> stubs, ServedSteps served, Set<String> misuses) {
        super(deadline -> session.calls, session.setup);
        this.session = session;
        this.stubs = stubs;
        this.served = served;
        this.misuses = misuses;
    }

    /** Opens an engine without faults. It ignores the builder's directory or server. */
    public static TestEngine open(Engine.Builder builder) {
        return open(builder, Faults.crashes(0), 0);
    }

    /** Opens an engine with faults, to repeat one seed. */
    public static TestEngine open(Engine.Builder builder, Faults faults, long seed) {
        var stubs = new ConcurrentHashMap<String, Attempt.Code>();
        Set<String> misuses = ConcurrentHashMap.newKeySet();
        var open = new Wire.OpenMessage()
                .dir(":memory:")
                .simulation(new Wire.SimulationFields().seed(seed).faults(faults));
        var served = new ServedSteps();
        Session session = builder.start(open, attempt -> {
            Attempt.Code code = stubs.getOrDefault(attempt.name, served.codeOf(attempt));
            if (code != null || attempt.pool == null) {
                return code;
            }
            return (codec, input) -> {
                String text = "the remote step \"%s\" needs a stub, or a call of serve for its pool \"%s\""
                        .formatted(attempt.name, attempt.pool);
                misuses.add(text);
                throw Step.nonRetryable(new IllegalStateException(text));
            };
        });
        return new TestEngine(session, stubs, served, misuses);
    }

    /** Runs a test with faults, once for each seed below {@code count} and each time on an empty engine. A failure names its seed. */
    public static void forSeeds(Engine.Builder builder, Faults faults, int count, Step.Consumer<TestEngine> test) {
        if (count < 1) {
            throw new IllegalArgumentException("the count of seeds must be at least 1, not " + count);
        }
        TestEngine engine = open(builder, faults, 0);
        try {
            for (int seed = 0; seed < count; seed++) {
                engine.session.calls.ask(new Wire.ReseedMessage().seed(seed));
                engine.stubs.clear();
                engine.served.clear();
                try {
                    test.accept(engine);
                } catch (Exception | AssertionError e) {
                    throw new AssertionError("seed " + seed + " fails: " + e + "\n" + engine.report(0).trace, e);
                }
                engine.verify();
            }
        } finally {
            engine.session.close(null);
        }
    }

    /**
     * Checks that the builder's workflows can continue the runs that {@code fusee export} has written. It calls no step,
     * and logs each changed input and each likely rename of a field, which a deploy may intend.
     *
     * @throws AssertionError if a run would be held, has no code or has a diagnostic that is an error, or if there is no run
     */
    public static void replay(Engine.Builder builder, Path export) {
        replay(builder, export, List.of());
    }

    /** Like {@link #replay}, but leaves out the runs that have ended, which no engine continues. */
    public static void replayOpen(Engine.Builder builder, Path export) {
        replay(builder, export, List.of("open_only"));
    }

    private static void replay(Engine.Builder builder, Path export, List<String> features) {
        var open = new Wire.OpenMessage().replay(export.toAbsolutePath().toString());
        Session session = builder.start(open.features(features), attempt -> null);
        session.close(null);
        Wire.HostMessage found = session.replayed;
        var problems = new ArrayList<String>();
        found.different.forEach((run, text) -> problems.add("run " + run + ": " + text));
        found.withoutCode.forEach(
                run -> problems.add("run " + run + " needs a workflow or a version that the builder lacks"));
        found.changedInputs.forEach(
                (run, text) -> session.setup.diagnostics().send("changed-input", "run " + run + ": " + text));
        if (!problems.isEmpty() || found.same + found.changedInputs.size() == 0) {
            throw new AssertionError(
                    problems.isEmpty() ? export + " has no run to replay" : String.join("\n", problems));
        }
    }

    /** Calls a step's function without an engine, as a first attempt with a key. It discards heartbeats and items of streams. */
    public static <T> T asStep(String key, Callable<T> function) throws Exception {
        var attempt = new Wire.HostMessage();
        attempt.key = key;
        attempt.name = "test";
        attempt.attempt = 1;
        Step outer = Step.CURRENT.get();
        Step.CURRENT.set(new Step(null, attempt, Codec.DEFAULT));
        try {
            return function.call();
        } finally {
            Step.CURRENT.set(outer);
        }
    }

    /**
     * Replaces the function of every step with a name. The step's retries and timeouts still apply. A remote step needs
     * a stub unless it is {@linkplain #serve served}. With {@code Void.class}, the stub ignores the input.
     */
    public <I> void stub(String step, Class<I> input, Step.Function<I, ?> function) {
        Signature.complete(input);
        stubs.put(step, (codec, json) -> {
            try {
                return codec.encodeUntyped(function.apply(codec.<I>decodeWithExceptions(json, input)));
            } catch (PayloadException | AssertionError e) {
                misuses.add("the stub of \"" + step + "\" has failed: " + e);
                throw Step.nonRetryable(e);
            }
        });
    }

    /** Like {@link Engine#serve}. A served step runs unless it has a stub, and the slots limit nothing. */
    public void serve(Serving serving) {
        served.serve(session, serving);
    }

    /** Returns the input of each call of a step's function, with retries and repeats after crashes. */
    public <I> List<I> calls(String step, Class<I> input) {
        return inputs(input, call -> call.name.equals(step));
    }

    /** Returns the input of the first successful call of each key. That is what a service sees if it gets {@link Step#key}. */
    public <I> List<I> effects(String step, Class<I> input) {
        return inputs(input, call -> call.name.equals(step) && call.effect);
    }

    private <I> List<I> inputs(Class<I> type, Predicate<Wire.StepCall> filter) {
        return report(0).calls.stream()
                .filter(filter)
                .map(call -> setup.codec().<I>decodeWithExceptions(call.input, type))
                .toList();
    }

    /** Moves the clock, and fires the timers on the way. In a stub, it lets that step take so much simulated time. */
    public void skip(Duration duration) {
        Options.checked("duration", duration);
        Step.find()
                .map(step -> step.running)
                .ifPresentOrElse(
                        attempt -> attempt.skip(duration),
                        () -> session.calls.ask(new Wire.SkipMessage().duration(duration)));
    }

    /** Returns the simulated time. */
    public Instant now() {
        return Json.instantOf(session.calls
                .ask(new Wire.SkipMessage().duration(Duration.ZERO))
                .body
                .as(Long.class));
    }

    /** Kills the simulated process. The next one recovers the runs. */
    public void crash() {
        session.calls.ask(new Wire.CrashMessage());
    }

    /** Returns how many simulated processes have ended. */
    public long crashes() {
        return report(0).crashes;
    }

    /**
     * Checks the runs, and ends the host.
     *
     * @throws AssertionError if a replay differs, a key had two inputs, or a stub was missing or has failed an assertion
     */
    @Override
    public void close() {
        if (!isClosed) {
            isClosed = true;
            try {
                verify();
            } finally {
                session.close(null);
            }
        }
    }

    private void verify() {
        Wire.SimulationReport report = report(REPLAYS);
        for (String step : stubs.keySet()) {
            if (report.calls.stream().noneMatch(call -> call.name.equals(step))) {
                setup.diagnostics().log("unused-stub", "no step has used the stub \"" + step + "\"");
            }
        }
        if (!misuses.isEmpty() || !report.problems.isEmpty()) {
            throw new AssertionError(Stream.concat(misuses.stream(), report.problems.stream())
                    .collect(Collectors.joining("\n", "", "\n" + report.trace)));
        }
    }

    private Wire.SimulationReport report(int replays) {
        return session.calls.ask(new Wire.ReportMessage().replays(replays)).body.as(Wire.SimulationReport.class);
    }
}
