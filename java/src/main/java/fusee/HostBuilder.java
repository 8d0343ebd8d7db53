package fusee;

import fusee.errors.ConfigException;
import fusee.errors.EncodeException;
import java.lang.reflect.Type;
import java.time.Duration;
import java.util.List;
import java.util.Objects;
import java.util.function.Consumer;

/**
 * The options of an engine and of a step worker, which both start a host.
 *
 * @param <B> the class of the builder
 */
public abstract sealed class HostBuilder<B> extends BaseBuilder<B> permits Engine.Builder, StepWorker.Builder {
    List<String> command = List.of();
    Consumer<String> hostLog; // It is null unless the application has set one.
    Duration drain;
    boolean avoidsVirtual;

    HostBuilder() {}

    /**
     * Sets the command of the host, as in {@code command("uv", "run", "fusee")}. The default is the first of: the variable
     * {@code FUSEE_COMMAND}, the bundle on the class path, and {@code fusee} on the {@code PATH}.
     */
    public B command(String... command) {
        this.command = List.of(command);
        return self();
    }

    /**
     * Passes each line of the host's log to a function, instead of to {@link System#err}. The host's warnings and errors
     * also reach the {@link #logger}.
     */
    public B hostLog(Consumer<String> lines) {
        this.hostLog = Objects.requireNonNull(lines);
        return self();
    }

    /** Sets how long a close waits for running steps. The default is the setting {@code drain}, or 10 seconds. */
    public B drain(Duration drain) {
        this.drain = (Duration) Options.checked("drain", drain);
        return self();
    }

    void check(String name, Type... types) {
        check(name, () -> codec.check(types));
    }

    void check(String name, Runnable check) {
        try {
            check.run();
        } catch (EncodeException e) {
            throw new ConfigException("cannot define \"" + name + "\": " + e.getMessage(), null);
        }
    }
}
