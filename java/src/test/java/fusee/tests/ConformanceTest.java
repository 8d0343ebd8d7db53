package fusee.tests;

import java.io.File;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

class ConformanceTest extends Scripts {
    @TempDir
    Path overlay;

    private String check(int expectedCode, String... options) throws Exception {
        var command = new ArrayList<>(List.of(".venv/bin/python", "-m", "conformance", "check"));
        command.addAll(List.of(options));
        command.add("--");
        command.addAll(java(overlay.toString(), "fusee.conformance.Main"));
        return output(expectedCode, new ProcessBuilder(command).directory(new File("..")));
    }

    @Test
    void theScenariosGivePythonsJournals() throws Exception {
        check(0, "--mode", "standalone");
    }

    @Tag("slow")
    @ParameterizedTest
    @CsvSource({"--mode, server", "--mode, group", "--seeds, 0:20"})
    void soDoOtherModesAndGeneratedPrograms(String option, String value) throws Exception {
        check(0, option, value);
    }

    @Tag("slow")
    @ParameterizedTest
    @CsvSource({
        "Scheduler.java, ready.addLast(, ready.addFirst(, all of chains",
        "Context.java, Scope(null), Scope(outer), a shield finishes its steps",
        "Context.java, recorded.hasNext(), false, drawn values are the same on replay"
    })
    void theSuiteCatchesAPlantedBug(String file, String right, String wrong, String scenario) throws Exception {
        String source = Files.readString(Path.of("src/main/java/fusee", file));
        contains(source, right);
        compile(overlay.resolve(file), source.replace(right, wrong));
        contains(check(1, "--mode", "standalone", "--only", scenario), "differs");
    }
}
