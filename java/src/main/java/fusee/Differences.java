package fusee;

import com.fasterxml.jackson.annotation.JsonIgnore;
import java.lang.reflect.Array;
import java.lang.reflect.Field;
import java.lang.reflect.Modifier;
import java.math.BigDecimal;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collection;
import java.util.Collections;
import java.util.Comparator;
import java.util.Date;
import java.util.HashMap;
import java.util.HashSet;
import java.util.Iterator;
import java.util.LinkedHashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.PriorityQueue;
import java.util.Queue;
import java.util.Set;
import java.util.SortedMap;
import java.util.SortedSet;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.PriorityBlockingQueue;
import java.util.function.Function;
import tools.jackson.core.JacksonException;
import tools.jackson.databind.DeserializationFeature;
import tools.jackson.databind.JsonNode;
import tools.jackson.databind.ObjectMapper;
import tools.jackson.databind.ObjectReader;
import tools.jackson.databind.ValueSerializer;
import tools.jackson.databind.ser.bean.BeanSerializerBase;
import tools.jackson.databind.ser.impl.UnknownSerializer;
import tools.jackson.databind.ser.jdk.EnumSerializer;

/** Finds the data that the decoded copy of a value lacks, also where its class has no {@code equals}. */
@SuppressWarnings("ReferenceEquality") // The equals of an application's class may ignore some of its data.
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

    /**
     * How Jackson stores a class.
     *
     * @param isBean it writes some fields
     * @param hasOwnEncoding a serializer of the class decides what its data is
     * @param stored the fields that Jackson is not told to leave out
     * @param isFlat the class is a bean, and none of those fields can hold another class than the declared one
     */
    private record Form(boolean isBean, boolean hasOwnEncoding, List<Field> stored, boolean isFlat) {}

    /** A double keeps every decimal number of this many digits. */
    private static final int DOUBLE_DIGITS = 15;

    private final ObjectMapper mapper;
    private final ObjectReader trees;
    private final Map<Class<?>, Form> forms = new ConcurrentHashMap<>();

    /** Whether another class or the loss of any comparator is a difference, as below format level 7. */
    private final boolean isFormer;

    private final boolean reportsExceptions;

    Differences(ObjectMapper mapper, Codec.Rules rules) {
        this.reportsExceptions = rules.keepsExceptions();
        this.isFormer = !rules.storesSameData();
        this.mapper = mapper;
        this.trees = mapper.reader(DeserializationFeature.FAIL_ON_READING_DUP_TREE_KEY);
    }

    private Form newForm(Class<?> type) {
        var config = mapper.deserializationConfig();
        var bean = mapper._deserializationContext().introspectBeanDescription(mapper.constructType(type));
        var ignored = new HashSet<>(config.getAnnotationIntrospector()
                .findPropertyIgnoralByName(config, bean.getClassInfo())
                .getIgnored());
        try {
            ValueSerializer<?> writer = mapper._serializationContext().findValueSerializer(type);
            boolean isBean = writer.properties().hasNext();
            boolean isJacksons = writer instanceof BeanSerializerBase
                    || writer instanceof UnknownSerializer
                    || writer instanceof EnumSerializer;
            if (isBean && !bean.findProperties().isEmpty()) {
                ignored.addAll(bean.getIgnoredPropertyNames());
            }
            List<Field> stored = fieldsOf(type, ignored);
            return new Form(
                    isBean, !isJacksons, stored, isBean && stored.stream().allMatch(Differences::isExact));
        } catch (JacksonException e) {
            return new Form(false, true, fieldsOf(type, ignored), false);
        }
    }

    private Form formOf(Object value) {
        return forms.computeIfAbsent(value.getClass(), this::newForm);
    }

    private static boolean isExact(Field field) {
        Class<?> type = field.getType();
        return type.isEnum()
                || type == BigDecimal.class
                || (isOfJdk(type)
                        && Modifier.isFinal(type.getModifiers())
                        && !type.isArray()
                        && type.getTypeParameters().length == 0);
    }

    /** Reports whether a value is a bean whose own class says what its fields must come back as, and may not get that. */
    boolean mayLoseParts(Object value) {
        if (value == null || isOfJdk(value.getClass()) || value.getClass().getTypeParameters().length > 0) {
            return false;
        }
        Form form = formOf(value);
        return form.isBean && !form.isFlat;
    }

    private static List<Field> fieldsOf(Class<?> type, Set<String> ignored) {
        return FIELDS.get(type).stream()
                .filter(field -> !isOfJdk(field.getDeclaringClass()) && !ignored.contains(field.getName()))
                .toList();
    }

    /** Returns the path of the first difference and what it is, or null. The text has none of the data. */
    String between(Object value, Object copy) {
        return between(value, copy, new Losses(Object.class, false));
    }

    /** Also notes the losses for which the SDK does not refuse a value. */
    String between(Object value, Object copy, Losses losses) {
        if (isScalar(value) && value.equals(copy)) { // Most values are, and a test for an interface is slow.
            return null;
        }
        if (value == copy || (isTree(copy) && (value == null || isTree(value)))) {
            return null;
        }
        if (value instanceof Throwable && copy instanceof Throwable && PassedExceptions.isIn(mapper)) {
            return null; // Failures reports what the copy of an exception lacks.
        }
        if ((value instanceof Collection || value instanceof Map)
                && !isOfJdk(value.getClass())
                && !Modifier.isAbstract(baseOf(value.getClass()).getModifiers())) {
            // Jackson stores only the items of a subclass of ArrayList.
            if (value.getClass().isInstance(copy)) {
                String difference = ofFields(value, copy, losses);
                if (difference != null) {
                    return difference;
                }
            } else if (copy instanceof Collection || copy instanceof Map) {
                noteLostFields(value, null, "put the items and the field into a record", losses);
            }
        }
        if (value instanceof Optional<?> a && copy instanceof Optional<?> b) {
            return between(a.orElse(null), b.orElse(null), losses);
        }
        if (value instanceof Map.Entry<?, ?> a && copy instanceof Map.Entry<?, ?> b) {
            // A key without a declared type stays a text. If two keys have one text, their map loses an entry.
            Object key = !isFormer && b.getKey() instanceof String && !(a.getKey() instanceof String)
                    ? b.getKey()
                    : a.getKey();
            if (key != a.getKey() && a.getKey() != null) {
                noteLostClass(a.getKey(), key, losses);
            }
            return ofItems(Arrays.asList(key, a.getValue()), Arrays.asList(b.getKey(), b.getValue()), losses);
        }
        if (value instanceof Map<?, ?> a && copy instanceof Map<?, ?> b) {
            if (a instanceof SortedMap<?, ?> sorted
                    && sorted.comparator() != null
                    && (isFormer || !(b instanceof LinkedHashMap))) {
                return " would lose its comparator; copy it into a LinkedHashMap";
            }
            noteLostOrder(a, b, losses);
            return ofItems(a.entrySet(), inOrderOf(a.keySet(), b.entrySet(), Map.Entry::getKey), losses);
        }
        if (value instanceof Collection<?> a && copy instanceof Collection<?> b) {
            if ((a instanceof SortedSet<?> sorted
                            && sorted.comparator() != null
                            && (isFormer || !(b instanceof LinkedHashSet || b instanceof List)))
                    || (a instanceof PriorityQueue<?> queue && queue.comparator() != null)) {
                return " would lose its comparator; copy it into a List";
            }
            noteLostOrder(a, b, losses);
            return ofItems(a, a instanceof Set ? inOrderOf(a, b, item -> item) : b, losses);
        }
        if (value instanceof Object[] a && copy instanceof Object[] b) {
            return ofItems(Arrays.asList(a), Arrays.asList(b), losses);
        }
        if (value == null || copy == null || value.getClass() != copy.getClass()) {
            if (!hasSameData(value, copy)) {
                return " is %s and would come back as %s; declare its exact type, as in a record"
                        .formatted(classOf(value), classOf(copy));
            }
            noteLostClass(value, copy, losses);
            return null;
        }
        if (value.getClass().isArray() || isOfJdk(value.getClass())) {
            return Objects.deepEquals(value, copy) || value.toString().equals(copy.toString())
                    ? null
                    : " would come back changed"
                            + (value instanceof Date || value instanceof java.util.Calendar ? "; use java.time" : "");
        }
        // The equals of a bean may compare only its ID. For any other class, its serializer decides what its data is.
        Form form = formOf(value);
        if (form.isBean || !(value.equals(copy) || hasSameData(value, copy))) {
            return ofFields(value, copy, losses);
        }
        if (!form.hasOwnEncoding) { // Jackson sees none of its fields.
            noteLostFields(value, copy, "give it @JsonProperty", losses);
        }
        return null;
    }

    /** Notes the classes that are lost although the copy has the same data. */
    private void noteLostClass(Object value, Object copy, Losses losses) {
        if (value instanceof Optional<?> optional) { // Under Object, the copy of a container is only its content.
            between(optional.orElse(null), copy, losses);
        } else if (value instanceof Object[] items && copy instanceof Collection<?> copies) {
            ofItems(Arrays.asList(items), copies, losses);
        } else if (reportsExceptions
                && value instanceof Throwable
                && copy != null
                && (isOfJdk(value.getClass()) || PassedExceptions.isIn(mapper))) {
            losses.addException(value, copy);
        } else if (value != null && isOfJdk(value.getClass())) {
            if (!(value instanceof CharSequence) && (copy instanceof String || copy instanceof Number)) {
                losses.addScalar(value, copy);
            }
        } else if (value != null
                && !formOf(value).hasOwnEncoding
                && (copy == null || isOfJdk(copy.getClass()) || !formOf(copy).hasOwnEncoding)) {
            losses.addClass(value, copy);
            if (!formOf(value).isBean && !(value instanceof Enum)) { // Jackson sees none of its fields.
                noteLostFields(value, null, "give it @JsonProperty", losses);
            }
        }
    }

    /** Notes a sorted collection whose copy has the same items, but does not keep them sorted in the same way. */
    private static void noteLostOrder(Object value, Object copy, Losses losses) {
        Comparator<?> order = orderOf(value);
        if (order != null && !order.equals(orderOf(copy))) {
            // The copy of a naturally sorted map or set still finds its keys, and iterates in their order.
            boolean misleads =
                    !order.equals(Comparator.naturalOrder()) || (value instanceof Queue && copy instanceof Queue);
            losses.addOrder(value, copy, misleads);
        }
    }

    /** Returns null for a collection that does not sort its items. */
    private static Comparator<?> orderOf(Object items) {
        Comparator<?> natural = Comparator.naturalOrder();
        return switch (items) {
            case SortedMap<?, ?> map -> Objects.requireNonNullElse(map.comparator(), natural);
            case SortedSet<?> set -> Objects.requireNonNullElse(set.comparator(), natural);
            case PriorityQueue<?> queue -> Objects.requireNonNullElse(queue.comparator(), natural);
            case PriorityBlockingQueue<?> queue -> Objects.requireNonNullElse(queue.comparator(), natural);
            default -> null;
        };
    }

    /** Notes the fields that are not zero, and that the copy has not got. Without a copy, it has none. */
    private void noteLostFields(Object value, Object copy, String remedy, Losses losses) {
        for (Field field : formOf(value).stored) {
            try {
                Object own = field.get(value);
                if (!isZero(own, field.getType())
                        && !isLock(own)
                        && (copy == null || between(own, field.get(copy)) != null)) {
                    losses.addField(field, remedy);
                }
            } catch (IllegalAccessException e) {
                // The module of the class is closed, so nothing is proven.
            }
        }
    }

    private static boolean isZero(Object value, Class<?> type) {
        return Objects.equals(value, Array.get(Array.newInstance(type, 1), 0));
    }

    private static boolean isLock(Object value) {
        return value.getClass() == Object.class
                || value.getClass().getPackageName().equals("java.util.concurrent.locks");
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
        } catch (JacksonException e) {
            return false;
        }
    }

    /** Within an erased list, Jackson leaves out the ID of the value's type, as it does for a field of type Object. */
    private JsonNode treeOf(Object value) {
        return trees.readTree(mapper.writeValueAsString(Collections.singletonList(value)));
    }

    /** A short decimal that is too small for a double counts as its rounded copy, because released programs may store one. */
    static boolean isSameScalar(JsonNode value, JsonNode copy) {
        if (!value.isNumber() || !copy.isNumber()) {
            return value.equals(copy);
        }
        BigDecimal exact = value.decimalValue();
        return exact.compareTo(copy.decimalValue()) == 0
                || (exact.precision() <= DOUBLE_DIGITS && value.doubleValue() == copy.doubleValue());
    }

    private String ofFields(Object value, Object copy, Losses losses) {
        if (losses.seen.put(value, copy) == copy) {
            return null;
        }
        Field outer = losses.field;
        for (Field field : formOf(value).stored) {
            try {
                losses.field = field;
                String difference = between(field.get(value), field.get(copy), losses);
                if (difference != null) {
                    return "." + field.getName() + difference;
                }
            } catch (IllegalAccessException e) {
                return value.equals(copy) ? null : " would come back unequal";
            } finally {
                losses.field = outer;
            }
        }
        return null;
    }

    private static boolean isTree(Object value) {
        return value instanceof JsonNode || Jackson2.isTree(value);
    }

    private static boolean isScalar(Object value) {
        return value instanceof String
                || value instanceof Integer
                || value instanceof Long
                || value instanceof Double
                || value instanceof Boolean;
    }

    static boolean isOfJdk(Class<?> type) {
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

    private String ofItems(Collection<?> values, Collection<?> copies, Losses losses) {
        if (values.size() != copies.size()) {
            return " would come back with another size";
        }
        Iterator<?> copy = copies.iterator();
        int index = 0;
        for (Object value : values) {
            String difference = between(value, copy.next(), losses);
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
