package fusee.tests;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import fusee.Engine;
import fusee.Workflow;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.function.Consumer;
import java.util.zip.ZipEntry;
import java.util.zip.ZipOutputStream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests of another JVM, which has neither OpenTelemetry nor JUnit. */
class ProgramTest extends Scripts {
    @TempDir
    Path folder;

    public static final class Program {
        private Program() {}

        public static void main(String[] args) {
            Engine.builder()
                    .directory(Path.of("data"))
                    .workflow(Workflow.of("a", int.class, int.class), (ctx, n) -> n)
                    .open();
            System.out.println("open");
        }
    }

    private ProcessBuilder program() {
        var command = java(folder.toString(), Program.class.getName());
        command.replaceAll(part -> part.replaceAll("[^:]*/(opentelemetry|junit)[^:/]*\\.jar", ""));
        return new ProcessBuilder(command).directory(folder.toFile()).redirectErrorStream(true);
    }

    @Test
    void itUnpacksAndRepairsTheBundleAndNoHostOutlivesIt() throws Exception {
        Path resources = Files.createDirectories(folder.resolve("META-INF/fusee"));
        Files.writeString(resources.resolve("linux-x86_64.hash"), "abc");
        try (var zip = new ZipOutputStream(Files.newOutputStream(resources.resolve("linux-x86_64.zip")))) {
            zip.putNextEntry(new ZipEntry("bin/fusee"));
            zip.write(("#!/bin/sh\n'" + FUSEE + "' host 2> log\n: > ended\n").getBytes(UTF_8));
        }
        ProcessBuilder program = program();
        program.environment().putAll(Map.of("FUSEE_COMMAND", "", "XDG_CACHE_HOME", folder.toString()));
        for (Consumer<Process> signal : List.<Consumer<Process>>of(Process::destroy, Process::destroyForcibly)) {
            Process process = program.start();
            try {
                assertEquals("open", process.inputReader(UTF_8).readLine());
            } finally {
                signal.accept(process);
            }
            assertTrue(process.waitFor() > 128);
            eventually(() -> folder.resolve("ended").toFile().delete());
            Files.delete(folder.resolve("fusee-java/host-abc/bin/fusee"));
        }
    }

    @Test
    void aKeyThatWouldBeIgnoredIsRefused() throws Exception {
        ProcessBuilder program = program();
        program.environment().put("FUSEE_ENCRYPTION_KEY_FILE", "keys");
        contains(output(1, program), "plain text");
    }
}
