package fusee.conformance;

import static java.nio.charset.StandardCharsets.UTF_8;

import fusee.AcceptedUpdate;
import fusee.BaseBuilder;
import fusee.Engine;
import fusee.FuseeException;
import fusee.Query;
import fusee.RemoteStep;
import fusee.ResetOptions;
import fusee.RetryRunOptions;
import fusee.Run;
import fusee.RunQueue;
import fusee.RunStream;
import fusee.ScheduleOptions;
import fusee.Signal;
import fusee.StartOptions;
import fusee.StepWorker;
import fusee.Update;
import fusee.When;
import fusee.Workflow;
import fusee.WorkflowOptions;
import fusee.report.RunInfo;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import java.util.concurrent.Executors;
import java.util.function.Supplier;
import tools.jackson.databind.JsonNode;

/** Answers the conformance suite's runner through the SDK's public API. conformance/README.md defines the requests. */
public final class Main {
    private static final Executor THREADS = Executors.newCachedThreadPool();
    private static volatile Engine engine;

    private Main() {}

    public static void main(String[] args) throws IOException {
        java.util.logging.LogManager.getLogManager().reset();
        var out = new PrintStream(System.out, true, UTF_8);
        var lines = new BufferedReader(new InputStreamReader(System.in, UTF_8));
        for (String line = lines.readLine(); line != null; line = lines.readLine()) {
            JsonNode request = Fields.MAPPER.readTree(line);
            THREADS.execute(() -> {
                Object answer;
                try {
                    answer = answer(new Fields(request.get(1)));
                } catch (RuntimeException | InterruptedException e) {
                    answer = Map.of("error", e instanceof FuseeException ? Interpreter.namesOf(e) : e.toString());
                }
                out.println(Fields.json(Arrays.asList(request.get(0), answer)));
            });
        }
        System.exit(0);
    }

    static Workflow<JsonNode, JsonNode> workflow(String name) {
        return Workflow.of(name, JsonNode.class, JsonNode.class);
    }

    static Signal<JsonNode> signal(Fields it) {
        return Signal.of(it.text("signal"), JsonNode.class);
    }

    private static Run<JsonNode> run(Fields it) {
        return engine.get(it.text("id"));
    }

    private static Object answer(Fields it) throws InterruptedException {
        String name = it.text("name");
        String call = (it.text("call") + " " + it.text("action")).strip();
        return switch (call) {
            case "look" -> Map.of("running", Steps.RUNNING, "tokens", Steps.TOKENS);
            case "query" -> run(it).query(Query.of(name, JsonNode.class, JsonNode.class), it.get("value"));
            case "update" -> update(it);
            case "result" -> run(it).result();
            case "read" ->
                run(it).read(Steps.OUT, 0)
                        .filter(entry -> !entry.isRestart())
                        .map(RunStream.Entry::value)
                        .toList();
            case "list" -> engine.list(it.text("query")).map(run -> run.id()).toList();
            case "held" -> held(run(it));
            case "schedule trigger" -> engine.schedules().trigger(name).orElse(null);
            case "schedule backfill" ->
                engine.schedules()
                        .backfill(name, it.time("start_ms"), it.time("end_ms"))
                        .accepted();
            default -> {
                perform(call, it);
                yield null;
            }
        };
    }

    private static void perform(String call, Fields it) {
        String name = it.text("name");
        String reason = it.text("reason");
        switch (call) {
            case "open" -> open(it);
            case "describe" -> run(it).describe();
            case "finish" -> Steps.finish(it.text("key"));
            case "work" -> {
                var builder = withErrors(StepWorker.builder(it.text("url"))).slots(4);
                for (Fields plan : it.at("steps").items()) {
                    builder.step(
                            RemoteStep.of(it.text("pool"), plan.text("name"), JsonNode.class, JsonNode.class),
                            input -> Steps.run(plan, input));
                }
                THREADS.execute(builder::open);
            }
            case "start" -> {
                if (it.has("input")) {
                    start(it, workflow("main"), it.get("input"));
                } else {
                    start(it, Workflow.of("main", Void.class, JsonNode.class), null);
                }
            }
            case "signal" -> run(it).signal(signal(it), it.get("value"));
            case "complete" -> engine.complete(it.text("token"), it.get("value"));
            case "fail" -> engine.fail(it.text("token"), it.text("message"));
            case "heartbeat" -> engine.heartbeat(it.text("token"), it.get("details"));
            case "control cancel" -> run(it).cancel(reason);
            case "control terminate" -> run(it).terminate(reason);
            case "control pause" -> run(it).pause(reason);
            case "control resume" -> run(it).resume(reason);
            case "control retry" -> run(it).retry(new RetryRunOptions().withReason(reason));
            case "reset" ->
                run(it).reset((it.get("to").isNumber()
                                ? ResetOptions.to(it.number("to"))
                                : ResetOptions.to(it.text("to")))
                        .withRepeatEffects(true));
            case "queue pause" -> engine.queues().pause(name, reason);
            case "queue resume" -> engine.queues().resume(name, reason);
            case "queue set" -> engine.queues().set(it.at("options").applyTo(RunQueue.of(name)), reason);
            case "schedule put" -> {
                Fields given = it.at("when");
                When when = given.applyTo(
                        given.has("cron") ? When.cron(given.text("cron")) : When.every(given.duration("every")),
                        "cron",
                        "every");
                engine.schedules()
                        .put(
                                name,
                                List.of(when),
                                workflow("main"),
                                it.get("input"),
                                it.at("options").applyTo(new ScheduleOptions()));
            }
            case "schedule delete" -> engine.schedules().delete(name, reason);
            default -> throw new IllegalArgumentException("there is no request " + call);
        }
    }

    private static <B extends BaseBuilder<B>> B withErrors(B builder) {
        return builder.error("Declined", Steps.Declined.class)
                .error("Refused", Steps.Refused.class)
                .error("Bug", Interpreter.Bug.class);
    }

    private static void open(Fields it) {
        String dir = it.text("dir");
        var builder = withErrors(
                dir.contains("://")
                        ? Engine.builder().server(dir)
                        : Engine.builder().directory(Path.of(dir)));
        if (it.is("logs")) {
            java.util.logging.Logger.getLogger("").addHandler(new java.util.logging.ConsoleHandler());
        }
        if (it.get("config").isString()) {
            builder.configFile(Path.of(it.text("config")));
        }
        it.at("queues").items().forEach(queue -> builder.queue(queue.applyTo(RunQueue.of(queue.text("name")), "name")));
        it.get("code")
                .valueStream()
                .flatMap(JsonNode::propertyStream)
                .map(Map.Entry::getKey)
                .distinct()
                .forEach(key -> {
                    String[] parts = (key + "@1").split("@", -1);
                    builder.workflow(
                            workflow(parts[0]),
                            (ctx, input) -> Interpreter.run(
                                    ctx,
                                    it.at("code").at(Interpreter.rootOf(ctx)).at(key),
                                    input),
                            new WorkflowOptions().withVersion(parts[1]));
                });
        engine = builder.open();
    }

    private static <I> void start(Fields it, Workflow<I, JsonNode> workflow, I input) {
        StartOptions options = it.at("options").applyTo(new StartOptions().withVersion("1"));
        if (it.has("signal")) {
            engine.signalWithStart(workflow, it.text("id"), input, signal(it), it.get("value"), options);
        } else {
            engine.start(workflow, it.text("id"), input, options);
        }
    }

    private static JsonNode update(Fields it) {
        var update = Update.of(it.text("name"), JsonNode.class, JsonNode.class);
        Supplier<AcceptedUpdate<JsonNode>> send = () ->
                run(it).startUpdate(update, it.get("value"), it.get("update_id").stringValue(null));
        if (it.is("is_deferred")) {
            var _ = CompletableFuture.supplyAsync(send, THREADS);
            return null;
        }
        AcceptedUpdate<JsonNode> accepted = send.get();
        return it.is("waits") ? accepted.result() : null;
    }

    private static List<String> held(Run<?> run) throws InterruptedException {
        try {
            run.query(Query.of("state", Void.class, JsonNode.class));
        } catch (FuseeException e) {
            // The query only had to load a parked run.
        }
        for (RunInfo info = run.describe(); info.closedAt() == null; info = run.describe()) {
            if (info.held() != null) {
                return List.of(info.held(), info.heldText().split("\n| at ", 2)[0]);
            }
            Thread.sleep(10);
        }
        return null;
    }
}
