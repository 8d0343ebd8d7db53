package fusee.tests;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertDoesNotThrow;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import fusee.Client;
import fusee.Context;
import fusee.Engine;
import fusee.FuseeException;
import fusee.Run;
import fusee.RunStream;
import fusee.Signal;
import fusee.StartOptions;
import fusee.StepOption;
import fusee.Workflow;
import fusee.errors.WorkflowFailedException;
import fusee.report.JournalEntry;
import java.io.ByteArrayOutputStream;
import java.io.File;
import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.locks.LockSupport;
import java.util.function.BooleanSupplier;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import javax.tools.ToolProvider;

/** What the tests share. One workflow runs the function that a test has stored under the run's ID, so tests share a host. */
abstract class Scripts {
    static final Workflow<Integer, String> SCRIPT = Workflow.of("script", int.class, String.class);
    static final Signal<Integer> POKE = Signal.of("poke", Integer.class);
    static final RunStream<Integer> ITEMS = RunStream.of("items", Integer.class);
    static final Duration HOUR = Duration.ofHours(1);
    static final String FUSEE = System.getenv().getOrDefault("FUSEE_COMMAND", "fusee");
    static final Map<String, Script> SCRIPTS = new ConcurrentHashMap<>();
    static final List<String> LOG = new CopyOnWriteArrayList<>();

    private static final AtomicInteger IDS = new AtomicInteger();
    private static final java.util.logging.Logger LOGGER = java.util.logging.Logger.getLogger("fusee");

    static {
        LOGGER.setFilter(line -> !LOG.add(line.getMessage()));
    }

    interface Script {
        Object run(Context ctx) throws Exception;
    }

    static final class Declined extends RuntimeException {
        final long code;

        Declined(long code) {
            super("declined");
            this.code = code;
        }
    }

    static Engine.Builder builder() {
        return Engine.builder()
                .inMemory()
                .hostLog(line -> {})
                .workflow(
                        SCRIPT,
                        (ctx, input) ->
                                String.valueOf(SCRIPTS.get(ctx.info().id()).run(ctx)));
    }

    static String register(Script script) {
        String id = "script-" + IDS.incrementAndGet() + ".";
        SCRIPTS.put(id, script);
        return id;
    }

    static Run<String> start(Client client, Script script, StartOptions... options) {
        return client.start(SCRIPT, register(script), 0, options);
    }

    static String mark(Context ctx, String name) {
        ctx.run(name, () -> {});
        return name;
    }

    static String sleep(Context ctx) {
        ctx.sleep(HOUR);
        return "slept";
    }

    static String failWith(Context ctx, Exception error, StepOption... options) {
        ctx.run(
                "fail",
                () -> {
                    throw error;
                },
                options);
        return "not failed";
    }

    /** Returns the names of the marks that have completed. */
    static String marksOf(Run<?> run) {
        return run.journal().stream()
                .filter(entry -> entry.kind().equals("step") && "null".equals(entry.outcome()))
                .map(JournalEntry::name)
                .collect(Collectors.joining(" "));
    }

    static List<String> logOf(Run<?> run) {
        return LOG.stream().filter(line -> line.contains(run.id())).toList();
    }

    static String heldText(Run<String> run) {
        eventually(() -> run.describe().held() != null || run.describe().closedAt() != null);
        return Objects.requireNonNullElseGet(run.describe().heldText(), run::result);
    }

    static <E> E causeOf(Run<?> run, Class<E> type) {
        var failure = assertThrows(WorkflowFailedException.class, run::result);
        return FuseeException.find(failure, type).orElseThrow(() -> failure);
    }

    static void contains(Object text, String... parts) {
        for (String part : parts) {
            assertTrue(String.valueOf(text).contains(part), () -> part + " is not in: " + text);
        }
    }

    static void eventually(BooleanSupplier condition) {
        for (long began = System.nanoTime(); !condition.getAsBoolean(); LockSupport.parkNanos(10_000_000)) {
            assertTrue(
                    System.nanoTime() - began < TimeUnit.MINUTES.toNanos(1),
                    "the condition has not held within a minute");
        }
    }

    static String freeAddress() throws IOException {
        try (var socket = new ServerSocket(0, 1, InetAddress.getLoopbackAddress())) {
            return "127.0.0.1:" + socket.getLocalPort();
        }
    }

    /** Begins a client of an open engine that has no authentication configured. */
    static Client.Builder http(String... urls) {
        String home = System.getenv("HOME") + "/.local/state";
        Path file = Path.of(System.getenv().getOrDefault("XDG_STATE_HOME", home), "fusee", "web-token");
        return Client.http(urls)
                .token(assertDoesNotThrow(() -> Files.readString(file)).strip());
    }

    /** Returns the command for another JVM, with some folders or jars before this one's class path. */
    static List<String> java(String first, String... arguments) {
        var command = new ArrayList<>(List.of(
                System.getProperty("java.home") + "/bin/java",
                "-XX:TieredStopAtLevel=1",
                "-XX:+UseSerialGC",
                "-cp",
                first + File.pathSeparator + System.getProperty("java.class.path")));
        command.addAll(List.of(arguments));
        return command;
    }

    static String output(int expectedCode, ProcessBuilder command) throws Exception {
        Process process = command.redirectErrorStream(true).start();
        String text = new String(process.getInputStream().readAllBytes(), UTF_8);
        assertEquals(expectedCode, process.waitFor(), text.substring(Math.max(0, text.length() - 4000)));
        return text;
    }

    static void fusee(Object... arguments) throws Exception {
        output(
                0,
                new ProcessBuilder(
                        Stream.concat(Stream.of(FUSEE), Stream.of(arguments).map(Object::toString))
                                .toList()));
    }

    static Process startServer(Path folder) throws IOException {
        return new ProcessBuilder(FUSEE, "server", "--dir", folder + "/d")
                .redirectErrorStream(true)
                .redirectOutput(ProcessBuilder.Redirect.DISCARD)
                .start();
    }

    static String serverUrl(Path folder) {
        return "fusee+unix://" + folder + "/d/server.sock";
    }

    /** Returns the bytes of all files in a folder, one in each character. */
    static String storedText(Path folder) throws IOException {
        var stored = new StringBuilder();
        try (var paths = Files.walk(folder)) {
            for (Path path : paths.filter(Files::isRegularFile).toList()) {
                stored.append(Files.readString(path, java.nio.charset.StandardCharsets.ISO_8859_1));
            }
        }
        return stored.toString();
    }

    static void compile(Path file, String source) throws IOException {
        var messages = new ByteArrayOutputStream();
        Files.writeString(file, source);
        int code = ToolProvider.getSystemJavaCompiler()
                .run(
                        null,
                        messages,
                        messages,
                        "-proc:none",
                        "-d",
                        file.getParent().toString(),
                        file.toString());
        assertEquals(0, code, messages.toString(UTF_8));
    }
}
