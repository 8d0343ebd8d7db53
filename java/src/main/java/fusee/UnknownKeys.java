package fusee;

import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.Iterator;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.stream.Collectors;
import tools.jackson.core.JsonParser;
import tools.jackson.databind.BeanProperty;
import tools.jackson.databind.DeserializationContext;
import tools.jackson.databind.JsonNode;
import tools.jackson.databind.PropertyName;
import tools.jackson.databind.ValueDeserializer;
import tools.jackson.databind.deser.DeserializationProblemHandler;
import tools.jackson.databind.deser.bean.BeanDeserializerBase;

/** Skips the unknown keys during one reading, and then decides whether they were meant for a field that got no value. */
final class UnknownKeys extends DeserializationProblemHandler {
    /** The objects that both lack an optional field and have an unknown key. */
    final List<String> renames = new ArrayList<>();

    /** By each key, the classes that lack it. */
    private final Map<String, Set<BeanDeserializerBase>> skipped = new HashMap<>();

    private final boolean needsOneMatch;

    UnknownKeys(boolean needsOneMatch) {
        this.needsOneMatch = needsOneMatch;
    }

    static String renameText(String missing, String unknown) {
        return "lacks the key \"%s\" and has the unknown key \"%s\"".formatted(missing, unknown);
    }

    @Override
    public boolean handleUnknownProperty(
            DeserializationContext context, JsonParser in, ValueDeserializer<?> reader, Object bean, String key) {
        var owners = skipped.computeIfAbsent(key, _ -> new HashSet<>());
        if (reader instanceof BeanDeserializerBase owner) {
            owners.add(owner);
        }
        in.skipChildren();
        return true;
    }

    /**
     * Lists the renames, and refuses an object that lacks a required field, or in which no key matches.
     *
     * @param known the JSON of the value that was read, with all its keys
     */
    void check(JsonNode given, JsonNode known) {
        for (int i = 0; given.isArray() && i < given.size(); i++) {
            check(given.path(i), known.path(i));
        }
        Map<Boolean, List<String>> others = given.propertyNames().stream()
                .filter(key -> !known.has(key))
                .collect(Collectors.partitioningBy(skipped::containsKey));
        Iterator<String> aliases = others.get(false).iterator(); // Jackson has read these under other names.
        for (var field : known.properties()) {
            String key = !given.has(field.getKey()) && aliases.hasNext() ? aliases.next() : field.getKey();
            if (!given.has(key) && !others.get(true).isEmpty()) {
                String unknown = others.get(true).getFirst();
                String text = renameText(key, unknown) + "; give a renamed field a @JsonAlias";
                List<BeanDeserializerBase> owners = skipped.get(unknown).stream()
                        .filter(owner -> fieldOf(owner, key) != null)
                        .toList();
                if (owners.stream().anyMatch(owner -> isRequired(fieldOf(owner, key), field.getValue()))) {
                    throw new IllegalArgumentException("it " + text);
                }
                if (needsOneMatch && others.get(false).isEmpty() && matchesNone(given, owners)) {
                    throw new IllegalArgumentException("no key matches a field of %s: it %s"
                            .formatted(owners.getFirst().handledType().getName(), text));
                }
                renames.add(text);
            }
            check(given.path(key), field.getValue());
        }
    }

    /** The ID of a type is a key, but no field. */
    private static boolean matchesNone(JsonNode given, List<BeanDeserializerBase> owners) {
        return !owners.isEmpty()
                && given.propertyNames().stream()
                        .noneMatch(key -> owners.stream().anyMatch(owner -> fieldOf(owner, key) != null));
    }

    private static BeanProperty fieldOf(BeanDeserializerBase owner, String key) {
        return owner.findProperty(PropertyName.construct(key));
    }

    /** A primitive is required unless its class gives it a default other than zero or false. */
    private static boolean isRequired(BeanProperty field, JsonNode defaultValue) {
        boolean isZero = defaultValue.isBoolean() ? !defaultValue.booleanValue() : defaultValue.asDouble(0) == 0;
        return field.isRequired() || (field.getType().isPrimitive() && isZero);
    }
}
