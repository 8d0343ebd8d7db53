package shop;

import static org.assertj.core.api.Assertions.assertThat;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import fusee.Client;
import fusee.Context;
import fusee.Engine;
import fusee.StartOptions;
import fusee.Workflow;
import fusee.WorkflowOptions;
import fusee.spring.EngineAutoConfiguration;
import fusee.spring.WorkflowBean;
import java.io.File;
import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.slf4j.MDC;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.SpringBootVersion;
import org.springframework.boot.autoconfigure.AutoConfigurations;
import org.springframework.boot.availability.AvailabilityChangeEvent;
import org.springframework.boot.availability.ReadinessState;
import org.springframework.boot.test.context.runner.ApplicationContextRunner;
import org.springframework.boot.test.system.CapturedOutput;
import org.springframework.boot.test.system.OutputCaptureExtension;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.Lifecycle;
import org.springframework.test.util.ReflectionTestUtils;

/** Runs the application of the manual's page with each of the page's YAML blocks. */
@Timeout(300)
@ExtendWith(OutputCaptureExtension.class)
class StarterTest {
    private static final String FUSEE = System.getenv().getOrDefault("FUSEE_COMMAND", "fusee");
    private static final String HEALTH = "/actuator/health";
    private static final String READINESS = HEALTH + "/readiness";
    private static final String ORDER = "/orders/order-1?cents=990";
    private static final HttpClient HTTP = HttpClient.newHttpClient();

    private final Map<String, String> addresses = new TreeMap<>();
    private final ApplicationContextRunner withoutWeb =
            new ApplicationContextRunner().withConfiguration(AutoConfigurations.of(EngineAutoConfiguration.class));

    @TempDir
    Path folder;

    private record App(ConfigurableApplicationContext context) implements AutoCloseable {
        Engine engine() {
            return context.getBean(Engine.class);
        }

        CompletableFuture<String> send(String method, String path) {
            var uri =
                    URI.create("http://127.0.0.1:" + context.getEnvironment().getProperty("local.server.port") + path);
            var request = HttpRequest.newBuilder(uri).method(method, HttpRequest.BodyPublishers.noBody());
            return HTTP.sendAsync(request.build(), HttpResponse.BodyHandlers.ofString())
                    .thenApply(answer -> answer.statusCode() + " " + answer.body());
        }

        String get(String path) {
            return send("GET", path).join();
        }

        void awaitStatus(String path, int status) {
            eventually(() -> get(path).startsWith(status + " "));
        }

        @Override
        public void close() {
            context.close();
        }
    }

    private static void eventually(Callable<Boolean> condition) {
        Awaitility.await().atMost(Duration.ofMinutes(2)).until(condition);
    }

    private static Stream<String> blocks(String language) throws IOException {
        String page = Files.readString(Path.of("../../docs/integrate/spring-boot.md"));
        return Pattern.compile("(?s)```" + language + "\n(.*?)```")
                .matcher(page)
                .results()
                .map(it -> it.group(1));
    }

    /** Returns the arguments for the page's basic blocks and the one with a word, in a new folder and on free ports. */
    private List<String> arguments(String word) throws IOException {
        String yaml = blocks("yaml")
                .filter(block ->
                        block.contains(word) || block.contains("diagnostics") || block.contains("show-details"))
                .collect(Collectors.joining("---\n"))
                .replace("dir: data", "dir: " + folder + "/data");
        yaml = Pattern.compile("127.0.0.1:\\d+")
                .matcher(yaml)
                .replaceAll(found -> addresses.computeIfAbsent(found.group(), shown -> freeAddress()));
        Path file = Files.writeString(folder.resolve("application.yml"), yaml);
        return List.of("--spring.config.location=" + file.toUri(), "--server.address=127.0.0.1", "--server.port=0");
    }

    private static String freeAddress() {
        try (var socket = new ServerSocket(0, 1, InetAddress.getLoopbackAddress())) {
            return "127.0.0.1:" + socket.getLocalPort();
        } catch (IOException e) {
            throw new AssertionError(e);
        }
    }

    private App start(String word, String... more) throws IOException {
        var all = Stream.concat(arguments(word).stream(), Stream.of(more));
        return new App(SpringApplication.run(Shop.class, all.toArray(String[]::new)));
    }

    private Process spawn(String... command) throws IOException {
        return new ProcessBuilder(command)
                .redirectErrorStream(true)
                .redirectOutput(folder.resolve("log").toFile())
                .start();
    }

    @Test
    void theTestsRunOnTheChosenVersionOfBoot() {
        assertEquals(System.getProperty("boot.version"), SpringBootVersion.getVersion());
    }

    @Test
    void thePageShowsTheCodeOfThisPackage() throws IOException {
        var sources = new StringBuilder();
        for (File file : new File("src/test/java/shop").listFiles()) {
            sources.append(Files.readString(file.toPath()));
        }
        assertThat(sources).containsIgnoringWhitespaces(blocks("java").toArray(String[]::new));
    }

    @Test
    void aStandaloneEngineUsesItsBeansEvenIfTheyAreLazy() throws Exception {
        try (App app = start("diagnostics", "--spring.main.lazy-initialization=true");
                var tenant = MDC.putCloseable("tenant", " of acme")) {
            assertEquals("200 payment-990", app.send("PUT", ORDER).join());
            app.awaitStatus(READINESS, 200);
            AvailabilityChangeEvent.publish(app.context, ReadinessState.REFUSING_TRAFFIC);
            assertThat(app.get(READINESS)).startsWith("503");

            if (!SpringBootVersion.getVersion().startsWith("3.")) { // Boot 3 cannot pause a context.
                ReflectionTestUtils.invokeMethod(app.context, "pause");
                ReflectionTestUtils.invokeMethod(app.context, "restart");
            }
            var queued = new StartOptions().withQueue("reports");
            assertEquals(
                    "payment-5 of acme",
                    app.engine().start(Checkout.WORKFLOW, "queued", 5, queued).result());
        }
    }

    @Test
    void aReplicaIsReadyOnlyWhileItHasAQuorumAndIsNotDrained() throws Exception {
        try (App a = start("replicas", "--REPLICA=a");
                App b = start("replicas", "--REPLICA=b");
                App c = start("replicas", "--REPLICA=c")) {
            assertThat(a.get(HEALTH + "/fusee")).startsWith("503").contains("fusee cluster init");
            assertThat(a.get(READINESS)).startsWith("503");
            assertThat(a.get(HEALTH + "/liveness")).startsWith("200");

            String seeds = "--seed=" + String.join(",", addresses.values());
            assertEquals(0, spawn(FUSEE, "cluster", "init", seeds).waitFor());
            for (App app : List.of(a, b, c)) {
                app.awaitStatus(READINESS, 200);
                assertEquals("200 payment-990", app.send("PUT", ORDER).join());
            }

            eventually(() -> spawn(FUSEE, "node", "drain", "--replica=a", seeds).waitFor() == 0);
            a.awaitStatus(READINESS, 503);
            a.awaitStatus(HEALTH + "/fusee", 200);
            assertThat(a.engine().isDrained()).isTrue();
            assertThat(a.get(READINESS)).startsWith("503");
            b.awaitStatus(READINESS, 200);
            eventually(() -> spawn(FUSEE, "node", "drain", "--replica=a", "--undo", seeds)
                            .waitFor()
                    == 0);
            a.awaitStatus(READINESS, 200);

            a.close();
            c.awaitStatus(HEALTH, 200);
            b.close();
            assertThat(c.get(READINESS)).startsWith("503");
        }
    }

    @Test
    void aWorkerIsReadyOnceItsServerRunsAndServesAClient() throws Exception {
        try (App worker = start("fusee://")) {
            assertThat(worker.get(READINESS)).startsWith("503");
            String address = addresses.get("127.0.0.1:7002");
            Process server = spawn(FUSEE, "server", "--dir", folder + "/server", "--listen", address);
            try {
                worker.awaitStatus(READINESS, 200);
                withoutWeb.withPropertyValues("fusee.dir=fusee://" + address).run(client -> {
                    var run = client.getBean(Client.class).start(Checkout.WORKFLOW, "order-1", 990);
                    assertEquals("payment-990", run.result());
                });
                worker.close();
            } finally {
                server.destroyForcibly().waitFor();
            }
        }
    }

    @Test
    void aShutdownFinishesRequestsAndThenSteps(CapturedOutput log) throws Exception {
        try (App app = start("drain")) {
            Payments payments = app.context.getBean(Payments.class);
            payments.delays.putAll(Map.of(990, new CompletableFuture<>(), 5, new CompletableFuture<>()));
            var lifecycle = app.context.getBean("fuseeLifecycle", Lifecycle.class);
            var request = app.send("PUT", ORDER);
            payments.engine.start(Checkout.WORKFLOW, "background", 5);
            payments.begun.acquire(2);

            var closing = CompletableFuture.runAsync(app::close);
            eventually(() -> log.getAll().contains("Commencing graceful shutdown"));
            payments.delays.get(990).complete(null);
            assertEquals("200 payment-990", request.join());
            eventually(() -> !lifecycle.isRunning());
            payments.delays.get(5).complete(null);
            closing.join();
        }
        try (App app = start("drain")) {
            assertEquals(
                    "payment-5",
                    app.engine().get(Checkout.WORKFLOW, "background").result());
            assertEquals(0, app.context.getBean(Payments.class).begun.availablePermits());
        }
    }

    @Test
    void anApplicationWithoutActuatorStartsAndExitsWhenItsHostDies() throws Exception {
        String classPath = Pattern.compile(File.pathSeparator)
                .splitAsStream(System.getProperty("java.class.path"))
                .filter(entry -> !entry.matches(".*spring-boot.*(actuator|health|micrometer).*"))
                .collect(Collectors.joining(File.pathSeparator));
        var java = Stream.of(
                System.getProperty("java.home") + "/bin/java",
                "-XX:TieredStopAtLevel=1",
                "-cp",
                classPath,
                "shop.Shop");
        Process shop =
                spawn(Stream.concat(java, arguments("diagnostics").stream()).toArray(String[]::new));
        try {
            eventually(() ->
                    !shop.isAlive() || Files.readString(folder.resolve("log")).contains("Started Shop"));
            shop.children().forEach(ProcessHandle::destroyForcibly);
            assertEquals(70, shop.waitFor());
            assertThat(folder.resolve("log"))
                    .content()
                    .contains("the engine has stopped", "Graceful shutdown complete")
                    .doesNotContain("/actuator");
        } finally {
            shop.destroyForcibly().waitFor();
        }
    }

    @Test
    void withOnStopRaiseADeadHostOnlyFailsCallsAndHealth() throws Exception {
        try (App app = start("diagnostics", "--fusee.on-stop=raise")) {
            ProcessHandle.of(app.engine().hostPid()).orElseThrow().destroyForcibly();
            eventually(app.engine().onExit()::isDone);
            assertThat(app.get(HEALTH + "/fusee")).startsWith("503").contains("the engine has stopped");
            assertThat(app.send("PUT", ORDER).join()).startsWith("503");
        }
    }

    @Test
    void theHealthIndicatorCanBeTurnedOff() throws Exception {
        try (App app = start("replicas", "--REPLICA=a", "--management.health.fusee.enabled=false")) {
            assertThat(app.get(HEALTH + "/fusee")).startsWith("404");
            assertThat(app.get(READINESS)).startsWith("200");
        }
    }

    @ParameterizedTest
    @CsvSource({
        "deploy-chek=true, did you mean 'deploy_check'",
        "drain=soon, soon",
        "encryption-key-file=, encryption_key_file",
        "cluster.me=a, cluster.replicas is needed too",
        "config=absent.toml, cannot read the configuration file absent.toml",
        "command=./absent, Cannot run program \"./absent\""
    })
    void aBadPropertyStopsTheStartBeforeTheWebServerListens(String property, String advice, CapturedOutput log) {
        assertThrows(
                RuntimeException.class,
                () -> start("diagnostics", "--fusee." + property).close());
        assertThat(log)
                .containsSubsequence("APPLICATION FAILED TO START", "Fusee cannot open", advice)
                .doesNotContain("Tomcat started");
    }

    @Test
    void eachVersionOfAWorkflowIsABean() {
        record Version(Workflow<Integer, String> workflow, WorkflowOptions options)
                implements WorkflowBean<Integer, String> {
            @Override
            public String run(Context ctx, Integer cents) {
                return ctx.info().version();
            }
        }
        withoutWeb
                .withPropertyValues("fusee.dir=:memory:", "fusee.command[0]=env", "fusee.command[1]=" + FUSEE)
                .withBean("first", Version.class, () -> new Version(Checkout.WORKFLOW, new WorkflowOptions()))
                .withBean(
                        "second",
                        Version.class,
                        () -> new Version(Checkout.WORKFLOW, new WorkflowOptions().withVersion("2")))
                .run(context -> {
                    for (String version : List.of("1", "2")) {
                        var options = new StartOptions().withVersion(version);
                        assertEquals(
                                version,
                                context.getBean(Engine.class)
                                        .start(Checkout.WORKFLOW, version, 0, options)
                                        .result());
                    }
                });
    }

    @Test
    void theStarterLeavesAnApplicationsOwnEngineAlone() {
        withoutWeb
                .withBean(Engine.class, Engine.builder()::build)
                .run(context -> assertThrows(IllegalStateException.class, context.getBean(Engine.class)::hostPid));
    }
}
