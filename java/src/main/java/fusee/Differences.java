package fusee;

import com.fasterxml.jackson.annotation.JsonIgnore;
import com.fasterxml.jackson.databind.JsonNode;
import java.lang.reflect.Field;
import java.lang.reflect.Modifier;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collection;
import java.util.IdentityHashMap;
import java.util.Iterator;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.PriorityQueue;
import java.util.Set;
import java.util.SortedMap;
import java.util.SortedSet;

/** Compares a value with its decoded copy, also where its class has no {@code equals}. */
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

    private Differences() {}

    /** Returns the path of the first difference and what it is, or null. The text has none of the data. */
    static String between(Object value, Object copy) {
        return between(value, copy, new IdentityHashMap<>());
    }

    private static String between(Object value, Object copy, IdentityHashMap<Object, Object> seen) {
        if (value == copy || (copy instanceof JsonNode && (value == null || value instanceof JsonNode))) {
            return null;
        }
        if (value instanceof Optional<?> a && copy instanceof Optional<?> b) {
            return between(a.orElse(null), b.orElse(null), seen);
        }
        if (value instanceof Map.Entry<?, ?> a && copy instanceof Map.Entry<?, ?> b) {
            return ofItems(Arrays.asList(a.getKey(), a.getValue()), Arrays.asList(b.getKey(), b.getValue()), seen);
        }
        if (value instanceof Map<?, ?> a && copy instanceof Map<?, ?> b) {
            if (a instanceof SortedMap<?, ?> sorted && sorted.comparator() != null) {
                return " would lose its comparator; copy it into a LinkedHashMap";
            }
            return a.keySet().equals(b.keySet())
                    ? ofItems(a.values(), a.keySet().stream().map(b::get).toList(), seen)
                    : ofItems(a.entrySet(), b.entrySet(), seen);
        }
        if (value instanceof Collection<?> a && copy instanceof Collection<?> b) {
            if ((a instanceof SortedSet<?> sorted && sorted.comparator() != null)
                    || (a instanceof PriorityQueue<?> queue && queue.comparator() != null)) {
                return " would lose its comparator; copy it into a List";
            }
            return a instanceof Set<?> set && b.size() == set.size() && b.containsAll(set) ? null : ofItems(a, b, seen);
        }
        if (value instanceof Object[] a && copy instanceof Object[] b) {
            return ofItems(Arrays.asList(a), Arrays.asList(b), seen);
        }
        if (value == null || copy == null || value.getClass() != copy.getClass()) {
            return " is %s and would come back as %s; declare its exact type, as in a record"
                    .formatted(classOf(value), classOf(copy));
        }
        if ((!(value instanceof Record) && Objects.deepEquals(value, copy)) || seen.put(value, copy) == copy) {
            return null;
        }
        if (value.getClass().isArray() || value.getClass().getName().startsWith("java.")) {
            return value.toString().equals(copy.toString()) ? null : " would come back changed";
        }
        for (Field field : FIELDS.get(value.getClass())) {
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

    private static String ofItems(Collection<?> values, Collection<?> copies, IdentityHashMap<Object, Object> seen) {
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
