package fusee;

import com.fasterxml.jackson.annotation.JacksonAnnotation;
import com.fasterxml.jackson.annotation.JacksonAnnotationsInside;
import java.io.Serializable;
import java.lang.annotation.Annotation;
import java.lang.invoke.MethodType;
import java.lang.reflect.AnnotatedElement;
import java.lang.reflect.Constructor;
import java.lang.reflect.Field;
import java.math.BigDecimal;
import java.time.Instant;
import java.time.LocalDate;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.SortedMap;
import java.util.UUID;
import java.util.function.Predicate;
import java.util.function.UnaryOperator;
import java.util.stream.Stream;
import tools.jackson.core.StreamReadConstraints;
import tools.jackson.core.util.InternCache;
import tools.jackson.databind.DeserializationContext;
import tools.jackson.databind.JavaType;
import tools.jackson.databind.SerializationContext;
import tools.jackson.databind.deser.bean.BeanDeserializer;

/**
 * Copies the values of a plain type without JSON. A plain type consists of records without Jackson's annotations, lists,
 * maps with texts as keys, enums and common scalars.
 *
 * <p>The <i>parts</i> of a value are an immutable scalar, or an array of the parts of its fields, items, or keys and
 * values. {@link #build} makes from them what the default mapper would read from the value's JSON, with the same
 * constructors. Jackson remains the reference, and gets every value that this class declines.
 */
abstract class Shape {
    /** A value that this class declines. Jackson may refuse it, or read it back in another way. */
    static final class Declined extends Exception {
        Declined() {
            super(null, null, false, false);
        }
    }

    /** Jackson refuses an object with 150 keys that have the same hash. */
    private static final int KEYS_MAX = 100;

    /** These keep a number far from the limits of Jackson's parser and of {@link Json#hasOrdinaryNumbers}. */
    private static final double DOUBLE_MAX = 1e99;

    private static final int DECIMAL_DIGITS_MAX = 100;

    /** The years 1970 to 9999 have one form in every version of Jackson. */
    private static final long EPOCH_SECONDS_MAX = 253_402_300_799L;

    /** A copy has objects of its own, so that {@code ==} gives the same as in a replay. */
    private static final List<Scalar<?>> SCALARS = List.of(
            new Scalar<>(String.class, Shape::isPlainText, text -> text.isEmpty() ? "" : new String(text)),
            new Scalar<>(Boolean.class, any -> true, flag -> flag ? Boolean.TRUE : Boolean.FALSE),
            new Scalar<>(Integer.class, any -> true, Integer::intValue),
            new Scalar<>(Long.class, any -> true, Long::longValue),
            new Scalar<>(Double.class, number -> Math.abs(number) < DOUBLE_MAX, Double::doubleValue),
            new Scalar<>(
                    BigDecimal.class,
                    number -> number.precision() + Math.abs((long) number.scale()) < DECIMAL_DIGITS_MAX,
                    number -> new BigDecimal(number.unscaledValue(), number.scale())),
            new Scalar<>(
                    UUID.class, any -> true, id -> new UUID(id.getMostSignificantBits(), id.getLeastSignificantBits())),
            new Scalar<>(
                    Instant.class,
                    time -> time.getEpochSecond() >= 0 && time.getEpochSecond() <= EPOCH_SECONDS_MAX,
                    time -> Instant.ofEpochSecond(time.getEpochSecond(), time.getNano())),
            new Scalar<>(
                    LocalDate.class,
                    day -> day.getYear() > 0 && day.getYear() <= 9999,
                    day -> LocalDate.of(day.getYear(), day.getMonth(), day.getDayOfMonth())));

    /** Returns the shape of a type under the default mapper, or null if the type is not plain. */
    static Shape of(JavaType type, DeserializationContext readers, SerializationContext writers) {
        try {
            return new Finder(readers, writers).find(type);
        } catch (Declined | RuntimeException e) {
            return null;
        }
    }

    /** Takes a value apart that may have so many levels. Later changes of the value do not reach the parts. */
    final Object partsOf(Object value, int levels) throws Declined, ReflectiveOperationException {
        return value == null ? null : split(value, levels);
    }

    /** Makes a new value. It shares nothing mutable with the parts. */
    final Object build(Object parts) throws ReflectiveOperationException {
        return parts == null ? null : join(parts);
    }

    /** Reports whether a value has exactly these parts. */
    final boolean has(Object value, Object parts) throws ReflectiveOperationException {
        return value == null ? parts == null : parts != null && matches(value, parts);
    }

    abstract Object split(Object value, int levels) throws Declined, ReflectiveOperationException;

    abstract Object join(Object parts) throws ReflectiveOperationException;

    abstract boolean matches(Object value, Object parts) throws ReflectiveOperationException;

    private static void require(boolean isPlain) throws Declined {
        if (!isPlain) {
            throw new Declined();
        }
    }

    private static boolean isPlainText(String text) {
        return text.length() < StreamReadConstraints.DEFAULT_MAX_STRING_LEN && Json.isUnicode(text);
    }

    private static final class Scalar<T> extends Shape {
        private final Class<T> type;
        private final Predicate<T> isPlain;
        private final UnaryOperator<T> copier;

        Scalar(Class<T> type, Predicate<T> isPlain, UnaryOperator<T> copier) {
            this.type = type;
            this.isPlain = isPlain;
            this.copier = copier;
        }

        @Override
        Object split(Object value, int levels) throws Declined {
            require(value.getClass() == type && isPlain.test(type.cast(value)));
            return value;
        }

        @Override
        Object join(Object parts) {
            return copier.apply(type.cast(parts));
        }

        @Override
        boolean matches(Object value, Object parts) {
            return value.getClass() == type && parts.equals(value);
        }
    }

    private static final class OfList extends Shape {
        private final Shape item;

        OfList(Shape item) {
            this.item = item;
        }

        @Override
        Object split(Object value, int levels) throws Declined, ReflectiveOperationException {
            require(levels > 0 && value instanceof List && Differences.isOfJdk(value.getClass()));
            Object[] parts = ((List<?>) value).toArray(new Object[0]);
            for (int i = 0; i < parts.length; i++) {
                parts[i] = item.partsOf(parts[i], levels - 1);
            }
            return parts;
        }

        @Override
        Object join(Object parts) throws ReflectiveOperationException {
            var items = new ArrayList<>(((Object[]) parts).length);
            for (Object part : (Object[]) parts) {
                items.add(item.build(part));
            }
            return items;
        }

        @Override
        boolean matches(Object value, Object parts) throws ReflectiveOperationException {
            if (!(value instanceof List<?> list) || !Differences.isOfJdk(value.getClass())) {
                return false;
            }
            Object[] items = list.toArray();
            Object[] expected = (Object[]) parts;
            boolean isSame = items.length == expected.length;
            for (int i = 0; isSame && i < items.length; i++) {
                isSame = item.has(items[i], expected[i]);
            }
            return isSame;
        }
    }

    private static final class OfMap extends Shape {
        private final Shape item;

        OfMap(Shape item) {
            this.item = item;
        }

        private static boolean isPlain(Object value) {
            return value instanceof Map && Differences.isOfJdk(value.getClass()) && !(value instanceof SortedMap);
        }

        @Override
        Object split(Object value, int levels) throws Declined, ReflectiveOperationException {
            require(levels > 0 && isPlain(value) && ((Map<?, ?>) value).size() <= KEYS_MAX);
            var parts = new ArrayList<>();
            for (var entry : ((Map<?, ?>) value).entrySet()) {
                require(entry.getKey() instanceof String key
                        && key.length() < StreamReadConstraints.DEFAULT_MAX_NAME_LEN
                        && Json.isUnicode(key));
                parts.add(entry.getKey());
                parts.add(item.partsOf(entry.getValue(), levels - 1));
            }
            return parts.toArray();
        }

        @Override
        Object join(Object parts) throws ReflectiveOperationException {
            Object[] entries = (Object[]) parts;
            var map = new LinkedHashMap<String, Object>();
            for (int i = 0; i < entries.length; i += 2) {
                map.put(InternCache.instance.intern((String) entries[i]), item.build(entries[i + 1]));
            }
            return map;
        }

        @Override
        boolean matches(Object value, Object parts) throws ReflectiveOperationException {
            if (!isPlain(value)) {
                return false;
            }
            Object[] entries = (Object[]) parts;
            int i = 0;
            for (var entry : ((Map<?, ?>) value).entrySet()) {
                if (i == entries.length
                        || !entries[i].equals(entry.getKey())
                        || !item.has(entry.getValue(), entries[i + 1])) {
                    return false;
                }
                i += 2;
            }
            return i == entries.length;
        }
    }

    private static final class OfRecord extends Shape {
        private final Constructor<?> constructor;
        private final Field[] fields;
        private final Shape[] shapes;

        OfRecord(Constructor<?> constructor) {
            this.constructor = constructor;
            fields = new Field[constructor.getParameterCount()];
            shapes = new Shape[fields.length];
        }

        @Override
        Object split(Object value, int levels) throws Declined, ReflectiveOperationException {
            require(levels > 0 && value.getClass() == constructor.getDeclaringClass());
            Object[] parts = new Object[fields.length];
            for (int i = 0; i < parts.length; i++) {
                parts[i] = shapes[i].partsOf(fields[i].get(value), levels - 1);
            }
            return parts;
        }

        @Override
        Object join(Object parts) throws ReflectiveOperationException {
            Object[] arguments = new Object[fields.length];
            for (int i = 0; i < arguments.length; i++) {
                arguments[i] = shapes[i].build(((Object[]) parts)[i]);
            }
            return constructor.newInstance(arguments);
        }

        @Override
        boolean matches(Object value, Object parts) throws ReflectiveOperationException {
            boolean isSame = value.getClass() == constructor.getDeclaringClass();
            for (int i = 0; isSame && i < fields.length; i++) {
                isSame = shapes[i].has(fields[i].get(value), ((Object[]) parts)[i]);
            }
            return isSame;
        }
    }

    /** Finds the shapes of a type and of all that it refers to. */
    private static final class Finder {
        /** A generic record can refer to ever larger types. */
        private static final int RECORDS_MAX = 200;

        private final DeserializationContext readers;
        private final SerializationContext writers;
        private final Map<JavaType, Shape> records = new HashMap<>();

        Finder(DeserializationContext readers, SerializationContext writers) {
            this.readers = readers;
            this.writers = writers;
        }

        Shape find(JavaType type) throws Declined {
            Class<?> raw = type.getRawClass();
            if (raw == List.class) {
                return new OfList(find(type.getContentType()));
            }
            if (raw == Map.class && type.getKeyType().hasRawClass(String.class)) {
                return new OfMap(find(type.getContentType()));
            }
            if (raw.isEnum()) {
                require(hasDefaultForm(raw));
                return new Scalar<>(raw, any -> true, constant -> constant);
            }
            if (raw.isRecord()) {
                return records.containsKey(type) ? records.get(type) : ofRecord(type);
            }
            Class<?> boxed = MethodType.methodType(raw).wrap().returnType();
            return SCALARS.stream().filter(one -> one.type == boxed).findFirst().orElseThrow(Declined::new);
        }

        /** Takes a record only if Jackson writes each field, and passes it to the canonical constructor. */
        private Shape ofRecord(JavaType type) throws Declined {
            require(records.size() < RECORDS_MAX && hasDefaultForm(type.getRawClass()));
            if (!(readers.findRootValueDeserializer(type) instanceof BeanDeserializer reader)
                    || reader.getValueInstantiator().getWithArgsCreator() == null
                    || !(reader.getValueInstantiator().getWithArgsCreator().getMember()
                            instanceof Constructor<?> constructor)) {
                throw new Declined();
            }
            var components = type.getRawClass().getRecordComponents();
            var parameters = reader.getValueInstantiator().getFromObjectArguments(readers.getConfig());
            var written = writers.findValueSerializer(type).properties();
            require(components.length > 0 && parameters.length == components.length);
            var shape = new OfRecord(constructor);
            records.put(type, shape);
            for (int i = 0; i < components.length; i++) {
                require(written.hasNext() && constructor.getParameterTypes()[i] == components[i].getType());
                var property = written.next();
                if (!(property.getMember().getMember() instanceof Field field)
                        || !field.getName().equals(components[i].getName())
                        || !property.getName().equals(parameters[i].getName())) {
                    throw new Declined();
                }
                shape.fields[i] = field;
                shape.shapes[i] = find(parameters[i].getType());
            }
            require(!written.hasNext());
            return shape;
        }

        /** Reports whether no interface and no annotation can change how Jackson stores a class. */
        private static boolean hasDefaultForm(Class<?> type) {
            Stream<Annotation> ofMembers = Stream.<AnnotatedElement[]>of(
                            new AnnotatedElement[] {type},
                            type.getDeclaredFields(),
                            type.getDeclaredMethods(),
                            type.getDeclaredConstructors())
                    .flatMap(Arrays::stream)
                    .flatMap(member -> Arrays.stream(member.getAnnotations()));
            Stream<Annotation> ofParameters = Stream.of(type.getDeclaredConstructors())
                    .flatMap(constructor -> Arrays.stream(constructor.getParameterAnnotations()))
                    .flatMap(Arrays::stream);
            return !Differences.isOfJdk(type)
                    && Set.of(Serializable.class, Comparable.class).containsAll(List.of(type.getInterfaces()))
                    && Stream.concat(ofMembers, ofParameters)
                            .map(Annotation::annotationType)
                            .noneMatch(kind -> kind.isAnnotationPresent(JacksonAnnotation.class)
                                    || kind.isAnnotationPresent(JacksonAnnotationsInside.class)
                                    || kind.getPackageName().equals("java.beans"));
        }
    }
}
