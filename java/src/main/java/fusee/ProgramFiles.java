package fusee;

import java.io.File;
import java.net.URISyntaxException;
import java.net.URL;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.CodeSource;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Set;
import java.util.regex.Pattern;

/** Finds the archives and directories of the program. The host's digest of them is the default build. */
final class ProgramFiles {
    private ProgramFiles() {}

    /** Returns the class path, the module path and the places of the workflows, or nothing if one of those is unknown. */
    static List<String> of(List<Definition<?, ?>> workflows) {
        Set<Path> paths = new LinkedHashSet<>();
        try {
            for (String property : List.of("java.class.path", "jdk.module.path")) {
                Pattern.compile(File.pathSeparator)
                        .splitAsStream(System.getProperty(property, ""))
                        .filter(entry -> !entry.isEmpty())
                        .map(entry -> Path.of(entry).toAbsolutePath().normalize())
                        .filter(Files::exists)
                        .forEach(paths::add);
            }
            for (Definition<?, ?> definition : workflows) {
                CodeSource source =
                        definition.code().getClass().getProtectionDomain().getCodeSource();
                URL place = source == null ? null : source.getLocation();
                if (place != null && place.getProtocol().equals("file")) {
                    paths.add(Path.of(place.toURI()));
                } else if (place == null || !isInside(place, paths)) {
                    return List.of();
                }
            }
        } catch (URISyntaxException | IllegalArgumentException e) {
            return List.of();
        }
        return paths.stream().map(Path::toString).toList();
    }

    /** Returns whether a place is inside one of the archives, as the classes of Spring Boot are. */
    private static boolean isInside(URL place, Set<Path> paths) {
        return paths.stream()
                .anyMatch(path -> Files.isRegularFile(path) && place.toString().contains(path.toString()));
    }
}
