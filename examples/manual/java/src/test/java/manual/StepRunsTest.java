package manual;

import static manual.StepRuns.JOB;
import static manual.StepRuns.SCAN;

import static org.junit.jupiter.api.Assertions.assertEquals;

import fusee.Engine;

import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

import java.nio.file.Path;

@Timeout(300)
class StepRunsTest {
    @Test
    void aStepStartsARunAndKnowsItsOwnId(@TempDir Path directory) {
        try (Engine engine = new StepRuns().open(directory)) {
            String answer = engine.start(SCAN, "acme/scan/1", "tea").result();
            assertEquals("enqueued by acme/scan/1", answer);
            assertEquals("done with tea", engine.get(JOB, "job-tea").result());
        }
    }
}
