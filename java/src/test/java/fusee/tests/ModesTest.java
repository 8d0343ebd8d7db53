package fusee.tests;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import fusee.Engine;
import fusee.RemoteStep;
import fusee.ResetOptions;
import fusee.Run;
import fusee.StepWorker;
import java.math.BigDecimal;
import java.nio.file.Path;
import java.util.Map;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** The conformance suite has the failovers of groups and servers. */
class ModesTest extends Scripts {
    @TempDir
    Path folder;

    @Test
    void aWorkerAClientAndAStepWorkerEncrypt() throws Exception {
        Path keys = folder.resolve("keys");
        fusee("keys", "add", keys);
        String url = serverUrl(folder);
        String address = freeAddress();
        var echo = RemoteStep.of("java", "echo", String.class, String.class);
        var fail = RemoteStep.of("java", "fail", Void.class, Void.class);
        Process server = startServer(folder);
        Run<String> run;
        try (Engine worker = builder()
                        .server(url)
                        .setting("encryption_key_file", keys)
                        .open();
                Engine client = Engine.builder()
                        .server(url)
                        .setting("encryption_key_file", keys)
                        .setting("api", address)
                        .open();
                StepWorker steps = StepWorker.builder("http://" + address)
                        .keyFile(keys)
                        .step(echo, text -> text)
                        .step(fail, none -> {
                            throw new Declined(51);
                        })
                        .open()) {
            run = start(client, ctx -> {
                try {
                    return ctx.step(fail, null);
                } catch (Declined e) {
                    record Row(Map<String, Object> cells) {}
                    Row row = ctx.step("row", () -> new Row(Map.of("code", (int) e.code)));
                    return ctx.step(echo, "classified " + row.cells.get("code"));
                }
            });
            assertEquals("classified 51", run.result());
        } finally {
            server.destroyForcibly().waitFor();
        }
        String stored = storedText(folder);
        assertTrue(stored.contains(run.id()) && !stored.contains("classified"));
    }

    @Test
    void aReplicaRunsAndReplaysAtAnOlderFormatLevel() throws Exception {
        String address = freeAddress();
        try (Engine engine = builder()
                .directory(folder)
                .setting("cluster", Map.of("me", "a", "replicas", Map.of("a", address)))
                .open()) {
            fusee("cluster", "init", "--seed", address, "--format-level", 8);
            var price = new BigDecimal("1.234567890123456789010");
            var run = start(engine, ctx -> {
                String text = ctx.step("a", (BigDecimal given) -> given.negate(), price) + " " + ctx.waitFor(POKE);
                try {
                    return failWith(ctx, new Declined(7));
                } catch (Declined e) {
                    return text + mark(ctx, "b") + e.code;
                }
            });
            run.signal(POKE, 1);
            assertEquals("-" + price + " 1b7", run.result());
            long ordinal = run.reset(ResetOptions.to(4).withRepeatEffects(true)).ordinal();
            assertEquals(run.result(), run.withOrdinal(ordinal).result());
            record Row(Object id) {}
            assertEquals(
                    "Row[id=5]",
                    heldText(start(engine, ctx -> ctx.step("lossy", () -> new Row(5L)))),
                    "only a run of level 9 is held for this value");
        }
    }
}
