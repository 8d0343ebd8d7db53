package fusee.tests;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import fusee.Client;
import fusee.Engine;
import fusee.RunStream;
import fusee.StartOptions;
import fusee.Update;
import fusee.errors.TimedOutException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.function.Executable;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

class CallTimeoutTest extends Scripts {
    private static final Duration SHORT = Duration.ofMillis(50);
    private static final Update<String, Integer> SLOW = Update.of("slow", String.class, Integer.class);

    private static void assertTimeOut(Executable... calls) {
        for (Executable call : calls) {
            contains(assertThrows(TimedOutException.class, call), "may still take effect");
        }
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void aTimeoutEndsOnlyTheWait(boolean isHttp) throws Exception {
        String address = freeAddress();
        try (Engine engine = builder().setting("api", address).open()) {
            Client client = isHttp ? http("http://" + address).build() : engine;
            var run = start(client, ctx -> {
                var pokes = new ArrayList<Integer>();
                ctx.onUpdate(SLOW, text -> {
                    ctx.await(() -> !pokes.isEmpty());
                    return pokes.get(0);
                });
                pokes.add(ctx.waitFor(POKE));
                ctx.await(ctx::handlersDone);
                ctx.write(ITEMS, 7);
                return pokes;
            });
            run.startUpdate(SLOW, "", "first");
            Client limited = client.withCallTimeout(SHORT);
            var handle = limited.get(SCRIPT, run.id());
            assertTimeOut(
                    handle::result,
                    handle.getUpdate(SLOW, "first")::result,
                    () -> handle.update(SLOW, ""),
                    () -> limited.updateWithStart(SCRIPT, run.id(), 0, SLOW, ""),
                    () -> handle.latest(ITEMS),
                    () -> handle.read(ITEMS, 0).findFirst());

            run.signal(POKE, 3);
            var hasty = client.withCallTimeout(Duration.ofNanos(1)).get(SCRIPT, run.id());
            assertEquals(3, hasty.getUpdate(SLOW, "first").result(HOUR));
            assertEquals("[3]", hasty.result(HOUR));
            var patient = limited.withCallTimeout(HOUR).get(SCRIPT, run.id());
            assertEquals(
                    List.of(7),
                    patient.read(ITEMS, 0).map(RunStream.Entry::value).toList());
        }
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void callsTimeOutWhileTheHostHangsAndAreSafeToRepeat(boolean isHttp) throws Exception {
        String address = freeAddress();
        try (Engine engine = builder().setting("api", address).open()) {
            Client client = isHttp ? http("http://" + address).build() : engine;
            Client limited = client.withCallTimeout(SHORT);
            var other = limited.get("other");
            String id = register(ctx -> ctx.info().ordinal());
            var once = new StartOptions().withRequestId("once");
            output(0, new ProcessBuilder("sh", "-c", "kill -STOP " + engine.hostPid()));
            try {
                assertTimeOut(
                        () -> limited.start(SCRIPT, id, 0, once),
                        () -> other.update(SLOW, "more than the pipe holds".repeat(100_000)),
                        () -> other.signal(POKE, 1),
                        () -> other.delete(""),
                        () -> limited.list("").findFirst(),
                        limited.schedules()::list,
                        limited.queues()::list,
                        limited.limits()::list);
            } finally {
                output(0, new ProcessBuilder("sh", "-c", "kill -CONT " + engine.hostPid()));
            }
            assertEquals("1", client.start(SCRIPT, id, 0, once).result());
        }
    }

    @Test
    void aCallTimesOutWhileTheEngineOpens(@TempDir Path folder) throws Exception {
        String address = freeAddress();
        var cluster = Map.of("me", "a", "replicas", Map.of("a", address));
        try (Engine engine = builder()
                .directory(folder)
                .setting("cluster", cluster)
                .setting("wait", "ready")
                .build()) {
            new Thread(engine::open).start();
            try {
                eventually(() -> folder.toFile().list().length > 0);
                assertTimeOut(() -> start(engine.withCallTimeout(SHORT), Scripts::sleep));
            } finally {
                fusee("cluster", "init", "--seed", address);
            }
            assertEquals(0, engine.count(""));
            assertThrows(IllegalArgumentException.class, () -> engine.withCallTimeout(Duration.ZERO));
        }
    }
}
