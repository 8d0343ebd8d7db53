package fusee;

import com.fasterxml.jackson.annotation.JsonIgnore;
import com.fasterxml.jackson.core.JsonProcessingException;
import com.fasterxml.jackson.databind.DeserializationFeature;
import com.fasterxml.jackson.databind.JsonMappingException;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.ObjectReader;
import java.lang.reflect.Field;
import java.lang.reflect.Modifier;
import java.math.BigDecimal;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collection;
import java.util.Collections;
import java.util.Date;
import java.util.HashMap;
import java.util.HashSet;
import java.util.IdentityHashMap;
import java.util.Iterator;
import java.util.LinkedHashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.PriorityQueue;
import java.util.Set;
import java.util.SortedMap;
import java.util.SortedSet;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Function;

/** Finds the data that the decoded copy of a value lacks, also where its class has no {@code equals}. */
final class Differences {
    /** The fields that make up the state of a class. The JDK's own are listed, but not accessible. */
    static final ClassValue<List<Field>> FIELDS = new ClassValue<>() {
        @Override
        protected List<Field> computeValue(Class<?> type) {
            var fields = new ArrayList<Field>();
            for (Class<?> owner = type; owner != null && owner != Throwable.class; owner = owner.getSuperclass()) {
                for (Field field : owner.getDeclaredFields()) {
                    if ((field.getModifiers() & (Modifier.STATIC | Modifier.TRANSIENT)) == 0
                            && !field.isSynthetic()
                            && !field.isAnnotationPresent(JsonIgnore.class)) {
                        field.trySetAccessible();
                        fields.add(field);
                    }
                }
            }
            return fields;
        }
    };

    /** How Jackson stores a class: as its fields or in a form of its own, and the fields that it is not told to leave out. */
    private record Form(boolean isBean, List<Field> stored) {}

    /** A double keeps every decimal number of this many digits. */
    private static final int DOUBLE_DIGITS = 15;

    private final ObjectMapper mapper;
    private final ObjectReader trees;
    private final Map<Class<?>, Form> forms = new ConcurrentHashMap<>();

    /** Whether another class or the loss of any comparator is a difference, as in release 0.4.0. */
    private final boolean isFormer;

    Differences(ObjectMapper mapper, boolean isFormer) {
        this.isFormer = isFormer;
        this.mapper = mapper;
        this.trees = mapper.reader(DeserializationFeature.FAIL_ON_READING_DUP_TREE_KEY);
    }

    private Form formOf(Class<?> type) {
        var config = mapper.getDeserializationConfig();
        var bean = config.introspect(mapper.constructType(type));
        var ignored = new HashSet<>(config.getAnnotationIntrospector()
                .findPropertyIgnoralByName(config, bean.getClassInfo())
                .getIgnored());
        try {
            boolean isBean = mapper.getSerializerProviderInstance()
                    .findValueSerializer(type)
                    .properties()
                    .hasNext();
            if (isBean && !bean.findProperties().isEmpty()) {
                ignored.addAll(bean.getIgnoredPropertyNames());
            }
            return new Form(isBean, fieldsOf(type, ignored));
        } catch (JsonMappingException e) {
            return new Form(false, fieldsOf(type, ignored));
        }
    }

    private static List<Field> fieldsOf(Class<?> type, Set<String> ignored) {
        return FIELDS.get(type).stream()
                .filter(field -> !isOfJdk(field.getDeclaringClass()) && !ignored.contains(field.getName()))
                .toList();
    }

    /** Returns the path of the first difference and what it is, or null. The text has none of the data. */
    String between(Object value, Object copy) {
        return between(value, copy, new IdentityHashMap<>());
    }

    private String between(Object value, Object copy, IdentityHashMap<Object, Object> seen) {
        if (isScalar(value) && value.equals(copy)) { // Most values are, and a test for an interface is slow.
            return null;
        }
        if (value == copy || (copy instanceof JsonNode && (value == null || value instanceof JsonNode))) {
            return null;
        }
        if ((value instanceof Collection || value instanceof Map)
                && value.getClass().isInstance(copy)
                && !isOfJdk(value.getClass())
                && !Modifier.isAbstract(baseOf(value.getClass()).getModifiers())) {
            String difference =
                    ofFields(value, copy, seen); // Jackson stores only the items of a subclass of ArrayList.
            if (difference != null) {
                return difference;
            }
        }
        if (value instanceof Optional<?> a && copy instanceof Optional<?> b) {
            return between(a.orElse(null), b.orElse(null), seen);
        }
        if (value instanceof Map.Entry<?, ?> a && copy instanceof Map.Entry<?, ?> b) {
            // A key without a declared type stays a text. If two keys have one text, their map loses an entry.
            Object key = !isFormer && b.getKey() instanceof String && !(a.getKey() instanceof String)
                    ? b.getKey()
                    : a.getKey();
            return ofItems(Arrays.asList(key, a.getValue()), Arrays.asList(b.getKey(), b.getValue()), seen);
        }
        if (value instanceof Map<?, ?> a && copy instanceof Map<?, ?> b) {
            if (a instanceof SortedMap<?, ?> sorted
                    && sorted.comparator() != null
                    && (isFormer || !(b instanceof LinkedHashMap))) {
                return " would lose its comparator; copy it into a LinkedHashMap";
            }
            return ofItems(a.entrySet(), inOrderOf(a.keySet(), b.entrySet(), Map.Entry::getKey), seen);
        }
        if (value instanceof Collection<?> a && copy instanceof Collection<?> b) {
            if ((a instanceof SortedSet<?> sorted
                            && sorted.comparator() != null
                            && (isFormer || !(b instanceof LinkedHashSet || b instanceof List)))
                    || (a instanceof PriorityQueue<?> queue && queue.comparator() != null)) {
                return " would lose its comparator; copy it into a List";
            }
            return ofItems(a, a instanceof Set ? inOrderOf(a, b, item -> item) : b, seen);
        }
        if (value instanceof Object[] a && copy instanceof Object[] b) {
            return ofItems(Arrays.asList(a), Arrays.asList(b), seen);
        }
        if (value == null || copy == null || value.getClass() != copy.getClass()) {
            return hasSameData(value, copy)
                    ? null
                    : " is %s and would come back as %s; declare its exact type, as in a record"
                            .formatted(classOf(value), classOf(copy));
        }
        if (value.getClass().isArray() || isOfJdk(value.getClass())) {
            return Objects.deepEquals(value, copy) || value.toString().equals(copy.toString())
                    ? null
                    : " would come back changed"
                            + (value instanceof Date || value instanceof java.util.Calendar ? "; use java.time" : "");
        }
        // The equals of a bean may compare only its ID. For any other class, its serializer decides what its data is.
        return !forms.computeIfAbsent(value.getClass(), this::formOf).isBean
                        && (value.equals(copy) || hasSameData(value, copy))
                ? null
                : ofFields(value, copy, seen);
    }

    /** Reports whether two values have the same JSON, as a Long and an Integer or a record and a Map may. */
    @SuppressWarnings("JavaUtilDate")
    private boolean hasSameData(Object value, Object copy) {
        if (isFormer) {
            return value == null
                    ? copy.equals(Optional.empty())
                    : value.getClass().getName().equals("java.sql.Timestamp")
                            && copy instanceof Date time
                            && ((Date) value).toInstant().equals(time.toInstant());
        }
        if (value instanceof Long whole && copy instanceof Integer small) { // Rows have many of these.
            return whole == small.longValue();
        }
        if (value instanceof Date a && copy instanceof Date b && a.compareTo(b) == 0) { // Such as a java.sql.Date.
            return true;
        }
        // Jackson writes a lambda or an InputStream as an empty object.
        if (value != null
                && Map.of().equals(copy)
                && !(value instanceof Optional)
                && (value.getClass().isSynthetic() || isOfJdk(value.getClass()))) {
            return false;
        }
        try {
            return treeOf(value).equals((a, b) -> isSameScalar(a, b) ? 0 : 1, treeOf(copy));
        } catch (JsonProcessingException e) {
            return false;
        }
    }

    /** Within an erased list, Jackson leaves out the ID of the value's type, as it does for a field of type Object. */
    private JsonNode treeOf(Object value) throws JsonProcessingException {
        return trees.readTree(mapper.writeValueAsString(Collections.singletonList(value)));
    }

    /** Java 17 may print a double with more digits than the float from whose text it was read. */
    private static boolean isSameScalar(JsonNode value, JsonNode copy) {
        if (!value.isNumber() || !copy.isNumber()) {
            return value.equals(copy);
        }
        BigDecimal exact = value.decimalValue();
        return exact.compareTo(copy.decimalValue()) == 0
                || (exact.precision() <= DOUBLE_DIGITS && value.doubleValue() == copy.doubleValue());
    }

    private String ofFields(Object value, Object copy, IdentityHashMap<Object, Object> seen) {
        if (seen.put(value, copy) == copy) {
            return null;
        }
        for (Field field : forms.computeIfAbsent(value.getClass(), this::formOf).stored) {
            try {
                String difference = between(field.get(value), field.get(copy), seen);
                if (difference != null) {
                    return "." + field.getName() + difference;
                }
            } catch (IllegalAccessException e) {
                return value.equals(copy) ? null : " would come back unequal";
            }
        }
        return null;
    }

    private static boolean isScalar(Object value) {
        return value instanceof String
                || value instanceof Integer
                || value instanceof Long
                || value instanceof Double
                || value instanceof Boolean;
    }

    private static boolean isOfJdk(Class<?> type) {
        return type.getClassLoader() == null || type.getClassLoader() == ClassLoader.getPlatformClassLoader();
    }

    /** Returns the nearest superclass from the JDK. A class that only has Object is as good as abstract. */
    private static Class<?> baseOf(Class<?> type) {
        return type == Object.class ? Collection.class : isOfJdk(type) ? type : baseOf(type.getSuperclass());
    }

    /** Pairs the members of a hashed collection with their originals, if they are equal. */
    private static <T> Collection<T> inOrderOf(Collection<?> keys, Collection<T> copies, Function<T, Object> keyOf) {
        var byKey = new HashMap<Object, T>();
        copies.forEach(copy -> byKey.put(keyOf.apply(copy), copy));
        return keys.size() == copies.size() && byKey.keySet().containsAll(keys)
                ? keys.stream().map(byKey::get).toList()
                : copies;
    }

    private String ofItems(Collection<?> values, Collection<?> copies, IdentityHashMap<Object, Object> seen) {
        if (values.size() != copies.size()) {
            return " would come back with another size";
        }
        Iterator<?> copy = copies.iterator();
        int index = 0;
        for (Object value : values) {
            String difference = between(value, copy.next(), seen);
            if (difference != null) {
                return "[" + index + "]" + difference;
            }
            index++;
        }
        return null;
    }

    private static String classOf(Object value) {
        return value == null ? "null" : "a " + value.getClass().getName();
    }
}
