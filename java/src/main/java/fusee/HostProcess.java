package fusee;

import static java.nio.charset.StandardCharsets.UTF_8;

import fusee.errors.ConfigException;
import fusee.errors.PayloadTooLargeException;
import java.io.BufferedReader;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;

/** The process {@code fusee host}, and the lines on its pipes. It exits when its input ends, so it cannot outlive the JVM. */
final class HostProcess {
    private static final int LINE_BYTES_MAX = (64 << 20) - 1;
    private static final int USUAL_LINE_BYTES = 256;
    private static final int LAST_WORDS_MAX = 2000;

    final Process process;
    private final CompletableFuture<String> lastWords = new CompletableFuture<>();

    private final byte[] buffer = new byte[64 << 10];
    private int start;
    private int end;

    /** Each sender answers the host, waits for its answer or has a rate limit, which bounds this. */
    private ByteArrayOutputStream unsent = new ByteArrayOutputStream();

    private boolean isWriting;

    HostProcess(List<String> option, Consumer<String> log, Threads threads) {
        var command = new ArrayList<>(option);
        if (command.isEmpty()) {
            String variable = System.getenv().getOrDefault("FUSEE_COMMAND", "");
            command.add(variable.isEmpty() ? Bundle.command().orElse("fusee") : variable);
        }
        command.add("host");
        try {
            process = new ProcessBuilder(command).start();
        } catch (IOException e) {
            throw new ConfigException(
                    "cannot start the host: " + e.getMessage() + ". To get one on Linux, add the dependency"
                            + " invalid.fusee:fusee-bundle with the type pom, or for x86-64 alone"
                            + " invalid.fusee:fusee with the classifier linux-x86_64. On any system, you can run `pip install '.[web]'`"
                            + " in a clone of Fusee instead. The SDK uses the first of: the option command, the variable"
                            + " FUSEE_COMMAND, that dependency, and `fusee` on the PATH",
                    e);
        }
        threads.platform("fusee-host-log", () -> passLog(log)).start();
    }

    private void passLog(Consumer<String> log) {
        var tail = new StringBuilder();
        try (BufferedReader lines = process.errorReader(UTF_8)) {
            for (String line = lines.readLine(); line != null; line = lines.readLine()) {
                tail.append('\n').append(line).delete(0, Math.max(0, tail.length() - LAST_WORDS_MAX));
                pass(line, log);
            }
        } catch (IOException e) {
            tail.append('\n').append(e);
        }
        lastWords.complete(tail.isEmpty() ? "" : ". The end of its log:" + tail);
    }

    static void pass(String line, Consumer<String> log) {
        try {
            log.accept(line);
        } catch (RuntimeException e) {
            // A broken log must not stop the host.
        }
    }

    /** Returns the next message, or null at the end. One thread at a time may read. */
    Wire.HostMessage read() throws IOException {
        var line = new ByteArrayOutputStream(0);
        while (end >= 0) {
            for (int i = start; i < end; i++) {
                if (buffer[i] == '\n') {
                    line.write(buffer, start, i - start);
                    start = i + 1;
                    return new Json(line.toString(UTF_8)).as(Wire.HostMessage.class);
                }
            }
            line.write(buffer, start, end - start);
            start = 0;
            end = process.getInputStream().read(buffer);
        }
        return null;
    }

    boolean hasUnread() {
        return start < end;
    }

    /** Adds a message to the next write. Half of a surrogate pair in a text becomes a question mark. */
    void queue(Message message) {
        byte[] line =
                message.appendTo(new StringBuilder(USUAL_LINE_BYTES)).toString().getBytes(UTF_8);
        if (line.length > LINE_BYTES_MAX) {
            throw new PayloadTooLargeException(
                    "these values have more than 64 MiB; store large data elsewhere;"
                            + " see docs/integrate/recipes.md#large-files",
                    null);
        }
        synchronized (this) {
            unsent.writeBytes(line);
            unsent.write('\n');
        }
    }

    /** Writes the queued messages, unless another thread is doing so. The host reads even while its output is full. */
    void flush() {
        for (var lines = take(false); lines != null; lines = take(true)) {
            try {
                lines.writeTo(process.getOutputStream());
                process.getOutputStream().flush();
            } catch (IOException e) {
                // The reader reports the end of the host.
            }
        }
    }

    private synchronized ByteArrayOutputStream take(boolean isWriter) {
        if (isWriting && !isWriter) {
            return null;
        }
        ByteArrayOutputStream lines = unsent;
        isWriting = lines.size() > 0;
        unsent = isWriting ? new ByteArrayOutputStream(USUAL_LINE_BYTES) : lines;
        return isWriting ? lines : null;
    }

    void send(Message message) {
        queue(message);
        flush();
    }

    /** Ends the host as a crash would. Behind a launcher such as {@code uv run}, the host is a descendant. */
    void kill() {
        process.descendants().forEach(ProcessHandle::destroyForcibly);
        process.toHandle().destroyForcibly();
    }

    /** Waits for the exit of a host whose output has ended, and says how it has ended. */
    String awaitExit() {
        try {
            if (!process.waitFor(5, TimeUnit.SECONDS)) {
                kill();
            }
            int code = process.waitFor();
            return "the host has ended with the code " + code
                    + lastWords.completeOnTimeout("", 2, TimeUnit.SECONDS).join();
        } catch (InterruptedException e) { // A step that has used this thread may have left that behind.
            return awaitExit();
        }
    }
}
