package fusee.tests;

import static org.junit.jupiter.api.Assertions.assertEquals;

import fusee.Engine;
import java.lang.reflect.Executable;
import java.lang.reflect.Field;
import java.lang.reflect.Member;
import java.lang.reflect.Modifier;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Objects;
import java.util.Set;
import java.util.TreeSet;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;

/** Each public name is promised for ever. {@code mvn test -Dtest=SurfaceTest -Drecord} adds new ones to the record. */
class SurfaceTest {
    private static final Path RECORD = Path.of("src/test/api.txt");

    @Test
    void thePublicSurfaceIsTheRecordedOne() throws Exception {
        var found = new TreeSet<String>();
        Path classes = Path.of(
                Engine.class.getProtectionDomain().getCodeSource().getLocation().toURI());
        try (var paths = Files.walk(classes)) {
            for (String path : paths.map(one -> classes.relativize(one).toString())
                    .filter(one -> one.matches("[\\w/]+\\.class"))
                    .toList()) {
                linesOf(Class.forName(path.replace(".class", "").replace('/', '.')))
                        .forEach(line -> found.add(line.replaceAll("public |java\\.(lang|util|time)\\.|fusee\\.", "")));
            }
        }
        List<String> recorded = Files.readAllLines(RECORD);
        assertEquals(
                List.of(),
                recorded.stream().filter(line -> !found.contains(line)).toList(),
                "these have changed or are gone");
        if (System.getProperty("record") != null) {
            Files.write(RECORD, found);
        }
        Files.readAllLines(RECORD).forEach(found::remove);
        assertEquals(Set.of(), found, "record these with -Drecord");
    }

    private static Stream<String> linesOf(Class<?> type) {
        if (!Modifier.isPublic(type.getModifiers())) {
            return Stream.empty();
        }
        // The generator keeps each constructor of a report, and japicmp checks that.
        boolean isReport = type.getPackageName().endsWith("report");
        Stream<String> members = Stream.<Member[]>of(
                        type.getDeclaredMethods(),
                        type.getDeclaredFields(),
                        isReport ? new Member[0] : type.getDeclaredConstructors())
                .flatMap(Stream::of)
                .filter(one -> (one.getModifiers() & (Modifier.PUBLIC | Modifier.PROTECTED)) != 0 && !one.isSynthetic())
                .filter(one -> !one.getName().matches("equals|hashCode|toString|values|valueOf"))
                .map(one -> one instanceof Executable code ? code.toGenericString() : ((Field) one).toGenericString());
        Stream<String> bases = Stream.concat(
                        Stream.of(Objects.requireNonNullElse(type.getGenericSuperclass(), Object.class)),
                        Stream.of(type.getGenericInterfaces()))
                .map(base -> "is " + base.getTypeName());
        return Stream.concat(
                Stream.concat(bases, members)
                        .map(line -> type.getName() + ": " + line.replace(type.getName() + ".", "")),
                Stream.of(type.getDeclaredClasses()).flatMap(SurfaceTest::linesOf));
    }
}
