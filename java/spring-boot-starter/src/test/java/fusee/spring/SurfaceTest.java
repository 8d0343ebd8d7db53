package fusee.spring;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.io.File;
import java.io.IOException;
import java.io.PrintWriter;
import java.io.StringWriter;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.regex.Pattern;
import java.util.spi.ToolProvider;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;

/** Each public name is promised for ever, so add a new one to the record deliberately. */
class SurfaceTest {
    @Test
    void thePublicSurfaceIsTheRecordedOne() throws IOException {
        var classes = Stream.of(new File("target/classes/fusee/spring").listFiles())
                .map(File::toString)
                .sorted();
        String[] arguments = Stream.concat(Stream.of("-protected"), classes).toArray(String[]::new);
        var text = new StringWriter();
        var output = new PrintWriter(text);
        ToolProvider.findFirst("javap").orElseThrow().run(output, output, arguments);

        var types =
                Pattern.compile("(?ms)^public .*?^}\n").matcher(text.toString()).results();
        assertEquals(
                Files.readString(Path.of("src/test/api.txt")),
                types.map(type -> type.group()).collect(Collectors.joining()));
    }
}
