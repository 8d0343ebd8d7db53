package fusee.spring;

import fusee.Engine;
import fusee.errors.ConfigException;
import java.nio.file.Path;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.TreeMap;
import org.springframework.boot.context.properties.bind.Bindable;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.boot.context.properties.source.ConfigurationPropertyName;
import org.springframework.boot.context.properties.source.ConfigurationPropertyName.Form;
import org.springframework.boot.context.properties.source.ConfigurationPropertySource;
import org.springframework.boot.context.properties.source.ConfigurationPropertySources;
import org.springframework.boot.context.properties.source.IterableConfigurationPropertySource;
import org.springframework.core.env.Environment;
import org.springframework.core.env.SystemEnvironmentPropertySource;

/**
 * Passes the properties below {@code fusee} to the host as settings. The host parses and checks them, so the starter needs
 * no list of its own.
 *
 * <p>An environment variable overrides a property as usual, but adds none: Spring would read {@code FUSEE_DEPLOY_CHECK} as
 * {@code fusee.deploy.check}, and Kubernetes sets variables such as {@code FUSEE_PORT}. The host reads the variables itself.
 */
final class EngineProperties {
    private static final ConfigurationPropertyName ROOT = ConfigurationPropertyName.of("fusee");

    private final Iterable<ConfigurationPropertySource> sources;
    private final Binder binder;

    EngineProperties(Environment environment) {
        sources = ConfigurationPropertySources.get(environment);
        // Spring's own binder would keep a placeholder that has no value as text.
        binder = new Binder(
                sources, value -> value instanceof String text ? environment.resolveRequiredPlaceholders(text) : value);
    }

    void applyTo(Engine.Builder builder) {
        settings().forEach((name, value) -> {
            switch (name) {
                case "command" ->
                    builder.command(binder.bind("fusee.command", String[].class).get());
                case "config" -> builder.configFile(Path.of(value.toString()));
                default -> builder.setting(name, value);
            }
        });
    }

    boolean exitsOnStop() {
        return !binder.bind("fusee.on-stop", String.class).orElse("exit").equals("raise");
    }

    /** Returns the properties in the form of {@code fusee.toml}, with texts for all plain values. */
    Map<String, Object> settings() {
        return table(ROOT);
    }

    private Map<String, Object> table(ConfigurationPropertyName parent) {
        // The names of replicas, users and diagnostics stay as they are written.
        boolean hasSettings = parent.getNumberOfElements() <= 2 && !parent.equals(ROOT.append("diagnostics"));
        var table = new TreeMap<String, Object>();
        for (var source : sources) {
            for (var child : children(source, parent)) {
                String key = child.getLastElement(Form.ORIGINAL);
                if (hasSettings) {
                    key = key.replaceAll("-|(?<=[a-z])(?=[A-Z])", "_").toLowerCase(Locale.ROOT);
                    // Only this spelling lets Spring find the setting's variable.
                    table.put(key, value(parent.append(ConfigurationPropertyName.adapt(key.replace('_', '-'), '.'))));
                } else {
                    table.put(key, value(child));
                }
            }
        }
        return table;
    }

    /** Returns a text, a list or a table. The first source that has the property decides which. */
    private Object value(ConfigurationPropertyName name) {
        for (var source : sources) {
            if (source.getConfigurationProperty(name) != null) {
                return binder.bind(name, Bindable.of(String.class)).get();
            }
            var children = children(source, name);
            if (!children.isEmpty()) {
                return children.getFirst().isNumericIndex(name.getNumberOfElements())
                        ? binder.bind(name, Bindable.listOf(String.class)).get()
                        : table(name);
            }
        }
        throw new ConfigException("the property " + name + " has no value", null);
    }

    private static List<ConfigurationPropertyName> children(
            ConfigurationPropertySource source, ConfigurationPropertyName parent) {
        if (source.getUnderlyingSource() instanceof SystemEnvironmentPropertySource
                || !(source instanceof IterableConfigurationPropertySource names)) {
            return List.of();
        }
        return names.stream()
                .filter(parent::isAncestorOf)
                .map(name -> name.chop(parent.getNumberOfElements() + 1))
                .toList();
    }
}
