package fusee;

import java.util.Arrays;
import java.util.LinkedHashMap;
import java.util.LinkedHashSet;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.function.Consumer;
import tools.jackson.databind.json.JsonMapper;

/**
 * The options of an engine, a client and a step worker.
 *
 * @param <B> the class of the builder
 */
public abstract sealed class BaseBuilder<B> permits HostBuilder, Client.Builder {
    /** Where the classes of exceptions are. A framework may load the application apart from its libraries. */
    final Set<ClassLoader> loaders = new LinkedHashSet<>(
            Arrays.asList(Thread.currentThread().getContextClassLoader(), BaseBuilder.class.getClassLoader()));

    Codec codec = Codec.DEFAULT;
    boolean throwsChecked;
    private final Map<String, Class<?>> errors = new LinkedHashMap<>();
    private Consumer<JsonMapper.Builder> customizers = mapper -> {};
    private System.Logger logger = System.getLogger("fusee");
    private Propagator propagator;
    private Propagator contextPropagator;

    BaseBuilder() {}

    /**
     * Gives an exception class a name in the journal, in place of the class's own. Other languages then match it by that
     * name, and you can rename the class. A class may have several names, of which new records get the first.
     */
    public B error(String name, Class<? extends Throwable> type) {
        if (Wire.engineError(Json.name(name), "", null) != null
                || name.equals("CancelledError")
                || name.contains(":")
                || errors.computeIfAbsent(name, key -> type) != type) {
            throw new IllegalArgumentException("the error name \"" + name + "\" is taken, or has a colon");
        }
        return self();
    }

    /** Configures the private mapper for values, such as by a module for your own types. Stored values must stay readable. */
    public B mapper(Consumer<JsonMapper.Builder> customizer) {
        customizers = customizers.andThen(customizer);
        codec = new Codec(customizers);
        return self();
    }

    /** Sets the logger of the SDK, of workflow code and of the host's warnings. The default is the system logger {@code fusee}. */
    public B logger(System.Logger logger) {
        this.logger = Objects.requireNonNull(logger);
        return self();
    }

    /** Has traces continue from callers into steps. For any other context, use {@link #contextPropagator}. */
    public B propagator(Propagator propagator) {
        this.propagator = propagator;
        return self();
    }

    /**
     * Carries context, such as a tenant or SLF4J's MDC, from each start into the run's steps.
     *
     * <p>The entries of {@link Propagator#inject} become the run's headers, and {@link StartOptions#withHeaders} overrides
     * them by name. If it throws, no run starts. {@link Propagator#extract} gets those headers before each attempt. If it
     * throws, the attempt fails.
     */
    public B contextPropagator(Propagator propagator) {
        this.contextPropagator = propagator;
        return self();
    }

    Setup setup() {
        var guarded = new GuardedLogger(logger, "", () -> false);
        var diagnostics = new Diagnostics(guarded);
        var reporting = new Codec(codec, diagnostics::reportLoss);
        reporting.failures = new Failures(reporting, errors, loaders, diagnostics, throwsChecked);
        return new Setup(reporting, reporting.failures, guarded, diagnostics, propagator, contextPropagator);
    }

    @SuppressWarnings("unchecked")
    B self() {
        return (B) this;
    }
}
