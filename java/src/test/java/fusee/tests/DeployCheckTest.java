package fusee.tests;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import fusee.Engine;
import fusee.Run;
import fusee.errors.DirectoryRefusedException;
import java.nio.file.Path;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class DeployCheckTest extends Scripts {
    private static final String ID = "checked-order";

    @TempDir
    Path folder;

    private Engine open(String build, String before, String after) {
        SCRIPTS.put(ID, ctx -> {
            mark(ctx, before);
            ctx.waitFor(POKE);
            return after;
        });
        return builder()
                .directory(folder)
                .deployCheck(true)
                .setting("build", build)
                .open();
    }

    @Test
    void onlyABuildThatCannotContinueARunIsRefused() {
        try (Engine engine = open("one", "reserve", "shipped")) {
            Run<String> run = engine.start(SCRIPT, ID, 0);
            eventually(() -> marksOf(run).equals("reserve"));
        }

        var refused = assertThrows(DirectoryRefusedException.class, () -> open("two", "screen", "shipped"));
        contains(refused.getMessage(), "failed its deploy check", ID + "/1", "Scripts.java:");

        try (Engine engine = open("three", "reserve", "sent")) {
            Run<String> run = engine.get(SCRIPT, ID);
            run.signal(POKE, 1);
            assertEquals("sent", run.result());
        }
    }
}
