package fusee;

import static java.nio.charset.StandardCharsets.UTF_8;

import fusee.errors.ConfigException;
import java.io.BufferedInputStream;
import java.io.IOException;
import java.io.InputStream;
import java.io.UncheckedIOException;
import java.nio.channels.FileChannel;
import java.nio.file.Files;
import java.nio.file.LinkOption;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.nio.file.StandardOpenOption;
import java.nio.file.attribute.PosixFilePermissions;
import java.util.Comparator;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Optional;
import java.util.StringJoiner;
import java.util.stream.Stream;
import java.util.zip.ZipEntry;
import java.util.zip.ZipInputStream;

/**
 * Unpacks the host from the jar with the platform's classifier. That jar has one zip file and its hash, which this class
 * reads as streams, so it also works inside another jar.
 */
final class Bundle {
    private Bundle() {}

    /** Returns the path of the bundled program, if the class path has one for this platform. */
    static synchronized Optional<String> command() {
        String platform = System.getProperty("os.name").toLowerCase(Locale.ROOT) + "-"
                + System.getProperty("os.arch").replace("amd64", "x86_64");
        String resource = "META-INF/fusee/" + platform;
        ClassLoader loader = Bundle.class.getClassLoader();
        try (InputStream hash = loader.getResourceAsStream(resource + ".hash")) {
            if (hash == null) {
                return Optional.empty();
            }
            Path cache = privateCache();
            Path folder = cache.resolve("host-" + new String(hash.readAllBytes(), UTF_8).strip());
            try (var lock =
                    FileChannel.open(cache.resolve("lock"), StandardOpenOption.CREATE, StandardOpenOption.WRITE)) {
                lock.lock();
                if (!isComplete(folder)) {
                    Path partial = cache.resolve("partial");
                    delete(partial);
                    unpack(loader.getResourceAsStream(resource + ".zip"), partial);
                    delete(folder);
                    Files.move(partial, folder, StandardCopyOption.ATOMIC_MOVE);
                }
            }
            return Optional.of(folder.resolve("bin/fusee").toString());
        } catch (IOException | UncheckedIOException e) {
            throw new ConfigException(
                    "cannot unpack the bundled host (" + e
                            + "); set XDG_CACHE_HOME to a writable folder that allows programs",
                    e);
        }
    }

    /** Returns the first cache that only this user can change. A container's user often has no home. */
    private static Path privateCache() throws IOException {
        Object user = Files.getAttribute(Path.of("/proc/self"), "unix:uid");
        var problems = new StringJoiner("; ");
        for (Path cache : List.of(
                Path.of(System.getenv().getOrDefault("XDG_CACHE_HOME", ""), "fusee-java"),
                Path.of(System.getProperty("user.home"), ".cache", "fusee-java"),
                Path.of(System.getProperty("java.io.tmpdir"), "fusee-java-" + user)
                        .toAbsolutePath())) {
            if (!cache.isAbsolute()) {
                continue;
            }
            try {
                Files.createDirectories(
                        cache, PosixFilePermissions.asFileAttribute(PosixFilePermissions.fromString("rwx------")));
                Map<String, Object> found = Files.readAttributes(cache, "unix:uid,mode", LinkOption.NOFOLLOW_LINKS);
                if (found.get("uid").equals(user) && ((int) found.get("mode") & 0022) == 0 && Files.isWritable(cache)) {
                    return cache.normalize();
                }
                problems.add(cache + " is not private and writable");
            } catch (IOException e) {
                problems.add(e.toString());
            }
        }
        throw new IOException(problems.toString());
    }

    /** Compares the size of the files with the noted one. A power cut or a cleaner of caches may have left only some. */
    private static boolean isComplete(Path folder) throws IOException {
        String noted = Files.exists(folder.resolve("size")) ? Files.readString(folder.resolve("size")) : "";
        return noted.matches("\\d{1,18}") && sizeOf(folder) >= Long.parseLong(noted) + noted.length();
    }

    private static long sizeOf(Path folder) throws IOException {
        try (Stream<Path> files = Files.find(folder, Integer.MAX_VALUE, (path, facts) -> facts.isRegularFile())) {
            return files.mapToLong(path -> path.toFile().length()).sum();
        }
    }

    private static void unpack(InputStream archive, Path folder) throws IOException {
        try (var zip = new ZipInputStream(new BufferedInputStream(archive, 1 << 16))) {
            for (ZipEntry entry = zip.getNextEntry(); entry != null; entry = zip.getNextEntry()) {
                Path path = folder.resolve(entry.getName()).normalize();
                if (!path.startsWith(folder)) {
                    throw new IOException("the archive has the path " + entry.getName());
                }
                Files.createDirectories(path.getParent());
                Files.copy(zip, path);
                if (entry.getName().matches("(bin|libexec)/.*")) {
                    Files.setPosixFilePermissions(path, PosixFilePermissions.fromString("rwx------"));
                }
            }
        }
        Files.writeString(folder.resolve("size"), Long.toString(sizeOf(folder)));
    }

    private static void delete(Path folder) throws IOException {
        if (Files.exists(folder)) {
            try (Stream<Path> paths = Files.walk(folder)) {
                for (Path path : paths.sorted(Comparator.reverseOrder()).toList()) {
                    Files.delete(path);
                }
            }
        }
    }
}
