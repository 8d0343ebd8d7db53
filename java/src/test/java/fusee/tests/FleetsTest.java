package fusee.tests;

import static org.junit.jupiter.api.Assertions.assertEquals;

import fusee.Engine;
import fusee.RemoteStep;
import fusee.Serving;
import fusee.Signal;
import fusee.Workflow;
import fusee.errors.UnknownWorkflowException;
import java.io.File;
import java.nio.file.Path;
import java.util.Map;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Two fleets in Java and one in Python share a server. */
class FleetsTest extends Scripts {
    private static final Workflow<Integer, String> TOP = Workflow.of("top", int.class, String.class);
    private static final Workflow<Integer, Integer> LEAF = Workflow.of("leaf", int.class, int.class);
    private static final Workflow<Integer, Integer> MIDDLE = Workflow.of("middle", int.class, int.class);
    private static final Workflow<String, String> CATALOGUE = Workflow.of("catalogue", String.class, String.class);
    private static final Signal<Integer> FACTOR = Signal.of("factor", Integer.class);

    record Item(String name) {}

    @TempDir
    Path folder;

    private Engine.Builder member() {
        return Engine.builder().server(serverUrl(folder)).setting("wait", "ready");
    }

    @Test
    void fleetsCallEachOtherByName() throws Exception {
        var command = new ProcessBuilder(FUSEE, "run", "python_fleet:WORKFLOWS")
                .directory(new File("../conformance"))
                .redirectErrorStream(true)
                .redirectOutput(ProcessBuilder.Redirect.DISCARD);
        command.environment().putAll(Map.of("FUSEE_DIR", serverUrl(folder), "FUSEE_FLEET", "python"));
        Process server = startServer(folder);
        Process python = command.start();
        try (Engine leaves = member().setting("fleet", "leaves")
                        .workflow(LEAF, (ctx, amount) -> amount + 1)
                        .open();
                Engine tops = member().setting("fleet", "tops")
                        .workflow(TOP, (ctx, number) -> {
                            var child = ctx.startChild(MIDDLE, "middle", number);
                            child.signal(FACTOR, 10);
                            return child.get() + " " + ctx.child(LEAF, "leaf", number);
                        })
                        .open();
                Engine client = member().open()) {
            eventually(() -> {
                try {
                    client.start(MIDDLE, "direct", 1);
                    return true;
                } catch (UnknownWorkflowException e) {
                    return false; // The fleet in Python has not joined yet.
                }
            });
            var direct = client.get(MIDDLE, "direct");
            direct.signal(FACTOR, 3);
            assertEquals(6, direct.result());
            assertEquals("50 5", client.start(TOP, "top", 4).result());

            var describe = RemoteStep.of("shared", "describe", String.class, Item.class);
            client.serve(Serving.pools("shared").step(describe, Item::new));
            assertEquals(
                    "{'name': 'tea'}", client.start(CATALOGUE, "tea", "tea").result());
        } finally {
            python.destroyForcibly().waitFor();
            server.destroyForcibly().waitFor();
        }
    }
}
