package fusee.tests;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import fusee.Client;
import fusee.Context;
import fusee.Engine;
import fusee.Propagator;
import fusee.RemoteStep;
import fusee.ResetOptions;
import fusee.Retry;
import fusee.StartOptions;
import fusee.Step;
import fusee.StepWorker;
import fusee.TestEngine;
import fusee.Update;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Map;
import java.util.Optional;
import java.util.function.Function;
import java.util.function.Supplier;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.slf4j.MDC;

class ContextPropagatorTest extends Scripts {
    private static final String TENANT = "X-Tenant";
    private static final String NAME = " Zoë 茶 🍵";
    private static final Update<Void, String> ASK = Update.of("ask", Void.class, String.class);
    private static final Retry TWICE = Retry.attempts(2).withInitial(Duration.ofMillis(1));
    private static final Propagator WITH_MDC = new Hook(MDC::getCopyOfContextMap, headers -> {
        headers.forEach(MDC::put);
        return MDC::clear;
    });

    private record Hook(Supplier<Map<String, String>> injects, Function<Map<String, String>, AutoCloseable> extracts)
            implements Propagator {
        @Override
        public Map<String, String> inject() {
            return injects.get();
        }

        @Override
        public AutoCloseable extract(Map<String, String> headers) {
            return extracts.apply(headers);
        }
    }

    @TempDir
    Path folder;

    private final Engine.Builder builder = builder().contextPropagator(WITH_MDC);

    @BeforeEach
    void setTenant() {
        MDC.put(TENANT, NAME);
    }

    @AfterEach
    void clearTenant() {
        MDC.clear();
    }

    private static String tenant(Context ctx) {
        return ctx.step("tenant", () -> MDC.get(TENANT));
    }

    @Test
    void eachKindOfStartCarriesTheContextAndItsOwnHeadersWin() {
        try (var engine = TestEngine.open(builder)) {
            String signalled = register(ctx -> tenant(ctx) + ctx.waitFor(POKE));
            assertEquals(
                    NAME + 1,
                    engine.signalWithStart(SCRIPT, signalled, 0, POKE, 1).result());
            String updated = register(ctx -> {
                ctx.onUpdate(ASK, none -> tenant(ctx));
                return sleep(ctx);
            });
            assertEquals(NAME, engine.updateWithStart(SCRIPT, updated, 0, ASK, null));

            MDC.put("request", "r-1");
            var own = new StartOptions().withHeaders(Map.of(TENANT, "own")).withRequestId("once");
            var run = start(
                    engine, ctx -> tenant(ctx) + " " + ctx.info().headers().get("request"), own);
            MDC.put("request", "r-2");
            assertEquals("own r-1", engine.start(SCRIPT, run.id(), 0, own).result());
        }
    }

    @Test
    void retriesCompletionsChildrenAndLaterRunsHaveTheContext() {
        try (var engine = TestEngine.open(builder)) {
            String child = register(ContextPropagatorTest::tenant);
            var run = start(engine, ctx -> {
                if (ctx.info().ordinal() == 1) {
                    return ctx.continueAsNew(SCRIPT, 0);
                }
                Step.Supplier<String> failsOnce = () -> {
                    if (Step.current().attempt() == 1) {
                        throw new Declined(1);
                    }
                    return MDC.get(TENANT);
                };
                return ctx.step("retried", failsOnce, TWICE)
                        + ctx.awaitCompletion("token", String.class, it -> engine.complete(it.token(), MDC.get(TENANT)))
                        + ctx.child(SCRIPT, child, 0);
            });
            assertEquals(NAME.repeat(3), run.result());
        }
    }

    @Test
    void theContextSurvivesARestartAndAResetAndReachesNoOtherRun() {
        String id;
        try (Engine engine = builder.directory(folder).open()) {
            id = start(engine, ctx -> ctx.waitFor(POKE) + tenant(ctx)).id();
        }
        MDC.clear();
        try (Engine engine = builder.open()) {
            var run = engine.get(SCRIPT, id);
            run.signal(POKE, 1);
            assertEquals(1 + NAME, run.result());
            run.reset(ResetOptions.to(2).withRepeatEffects(true));
            assertEquals(1 + NAME, run.result());

            MDC.put(TENANT, null); // As for a request that lacks the header.
            var other = new StartOptions().withHeaders(Map.of(TENANT, "other"));
            for (int i = 0; i < 20; i++) {
                assertEquals(
                        51, causeOf(start(engine, ctx -> failWith(ctx, new Declined(51)), other), Declined.class).code);
                assertEquals(
                        "null", start(engine, ContextPropagatorTest::tenant).result());
            }
        }
    }

    @Test
    void anExceptionOfTheHookFailsTheStartOrTheAttempt() {
        var hook = new Hook(
                () -> Map.of(TENANT, Optional.ofNullable(MDC.get(TENANT)).orElseThrow(() -> new Declined(0))),
                headers -> {
                    throw new Declined(Step.current().attempt());
                });
        try (var engine = TestEngine.open(builder.contextPropagator(hook))) {
            assertEquals(2, causeOf(start(engine, ctx -> ctx.step("a", () -> 1, TWICE)), Declined.class).code);
            MDC.clear();
            assertThrows(Declined.class, () -> start(engine, Scripts::sleep));
            assertEquals(1, engine.count(""));
        }
    }

    @Test
    void anHttpClientAWorkerAndAStepWorkerCarryAnEncryptedContextBesideATrace() throws Exception {
        Path keys = folder.resolve("keys");
        fusee("keys", "add", keys);
        String address = freeAddress();
        String traceId = "0af7651916cd43dd8448eb211c80319c";
        var trace = new Hook(
                () -> Map.of("traceparent", "00-" + traceId + "-b7ad6b7169203331-01"),
                headers -> MDC.putCloseable("trace", headers.get("traceparent")));
        var remote = RemoteStep.of("java", "tenant", Void.class, String.class);
        Process server = startServer(folder);
        try (Engine worker = builder.server(serverUrl(folder))
                        .propagator(trace)
                        .setting("encryption_key_file", keys)
                        .setting("api", address)
                        .open();
                StepWorker steps = StepWorker.builder("http://" + address)
                        .keyFile(keys)
                        .contextPropagator(WITH_MDC)
                        .step(remote, none -> MDC.get(TENANT))
                        .open()) {
            Client client = http("http://" + address)
                    .propagator(trace)
                    .contextPropagator(WITH_MDC)
                    .build();
            var run = start(
                    client, ctx -> tenant(ctx) + ctx.step(remote, null) + ctx.step("trace", () -> MDC.get("trace")));
            contains(worker.get(SCRIPT, run.id()).result(), NAME + NAME + "00-" + traceId);
        } finally {
            server.destroyForcibly().waitFor();
        }
        String stored = storedText(folder);
        assertTrue(stored.contains("script-") && !stored.contains(TENANT));
    }
}
