package fusee;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotNull;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.fasterxml.jackson.annotation.JsonIgnore;
import com.fasterxml.jackson.annotation.JsonTypeInfo;
import java.lang.reflect.Field;
import java.lang.reflect.RecordComponent;
import java.lang.reflect.Type;
import java.math.BigDecimal;
import java.math.BigInteger;
import java.time.Instant;
import java.time.LocalDate;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashMap;
import java.util.IdentityHashMap;
import java.util.LinkedHashMap;
import java.util.LinkedList;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Random;
import java.util.Set;
import java.util.TreeMap;
import java.util.UUID;
import java.util.concurrent.Callable;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import tools.jackson.core.type.TypeReference;
import tools.jackson.databind.JavaType;
import tools.jackson.databind.PropertyNamingStrategies;
import tools.jackson.databind.type.TypeFactory;

/** Compares the short path for plain types with the general path, on seeded random values. */
class SnapshotsTest {
    private static final int SEEDS = Integer.getInteger("seeds", 400);
    private static final TypeFactory TYPES = TypeFactory.createDefaultInstance();

    enum State {
        NEW,
        PAID,
        ODD {
            @Override
            public String toString() {
                return "odd";
            }
        }
    }

    record Line(String sku, int quantity, double price, long at, boolean isGift) {}

    record Order(String id, State state, List<Line> lines, Map<String, List<String>> tags) {}

    record Boxes(Integer a, Long b, Double c, Boolean d, BigDecimal e, UUID f, Instant g, LocalDate h) {}

    record Names(int xCoord, String URL, String stackTrace, boolean isOpen, String getName) {}

    record Box<T>(T item, List<T> items) {}

    record Node(Node next, List<Node> more) {}

    /** Jackson writes the field, and not what the accessor returns. */
    record Masked(String secret, int size) {
        Masked() {
            this("", 0);
        }

        Masked(int size) {
            this("", size);
        }

        @Override
        public String secret() {
            return "***";
        }
    }

    /** The copy differs from a value that has an odd number. */
    record Halved(int number, String name) {
        Halved {
            number = number % 2 == 0 ? number : number / 2;
            name = name == null ? null : name.toUpperCase(Locale.ROOT);
        }
    }

    /** The constructor refuses the copy of a list that has grown since. */
    record Few(List<String> items) {
        Few {
            if (items instanceof ArrayList && items.size() > 2) {
                throw new IllegalArgumentException("too many");
            }
        }
    }

    record Wrapped(List<Long> items, Map<String, Integer> counts) {
        Wrapped {
            items = items == null ? null : Collections.unmodifiableList(items);
            if (counts instanceof HashMap && counts.size() > 2) {
                var sorted = new TreeMap<String, Integer>(Collections.reverseOrder());
                sorted.putAll(counts);
                counts = sorted;
            }
        }
    }

    record Ignoring(String kept, @JsonIgnore String dropped) {}

    @JsonTypeInfo(use = JsonTypeInfo.Id.NAME)
    interface Event {}

    record Paid(long cents) implements Event {}

    record Loose(Object any, float ratio) {}

    static final class Page extends ArrayList<Object> {
        int total = 7;
    }

    private static final List<Type> PLAIN = List.of(
            Order.class,
            Boxes.class,
            Names.class,
            Node.class,
            Masked.class,
            Halved.class,
            Few.class,
            Wrapped.class,
            double.class,
            BigDecimal.class,
            State.class,
            new TypeReference<List<Line>>() {}.getType(),
            new TypeReference<Box<Long>>() {}.getType(),
            new TypeReference<Map<String, Box<Line>>>() {}.getType());
    private static final List<Type> OTHERS = List.of(Ignoring.class, Paid.class, Loose.class);

    private final List<Losses.Loss> shortLosses = new ArrayList<>();
    private final List<Losses.Loss> generalLosses = new ArrayList<>();
    private final Codec withSnapshots = new Codec(Codec.DEFAULT, shortLosses::add);
    private final Codec general = new Codec(new Codec(mapper -> {}), generalLosses::add);

    @Test
    void bothPathsGiveTheSameTextsCopiesErrorsAndLosses() throws Exception {
        for (Type type : Stream.concat(PLAIN.stream(), OTHERS.stream()).toList()) {
            int shortened = 0;
            for (int seed = 0; seed < SEEDS; seed++) {
                var random = new Random(seed * 0x9E3779B97F4A7C15L);
                Object value = make(TYPES.constructType(type), random, 0);
                String where = type + ", seed " + seed;
                // Each round passes on the copy of the one before, as a chain of steps does, and may change it.
                for (int round = 0; round < 3 && value != null; round++) {
                    Json json = encodeBoth(value, type, where);
                    if (json == null) {
                        break;
                    }
                    shortened += json.snapshot() == null ? 0 : 1;
                    Object original = value;
                    change(original, random);
                    value = decodeBoth(json, type, original, where);
                    change(value, random);
                }
            }
            assertTrue(PLAIN.contains(type) ? shortened > SEEDS / 4 : shortened == 0, type + ": " + shortened);
        }
    }

    @Test
    void bothPathsHaveTheSameLimits() throws Exception {
        Node node = null;
        for (int levels = 1; levels < 64; levels++) {
            node = new Node(node, null);
            encodeBoth(node, Node.class, levels + " levels");
            encodeBoth(new Node(node, List.of(node)), Node.class, levels + " levels in a list");
        }
        var cycle = new Node(null, new ArrayList<>());
        cycle.more.add(cycle);
        assertTrue(
                outcomeOf(() -> withSnapshots.encode(cycle, Node.class).text()).contains("cannot store"));
        encodeBoth(new Order("x".repeat(20_000_001), null, null, null), Order.class, "a long text");
        encodeBoth(new Order("", null, null, Map.of("k".repeat(50_001), List.of())), Order.class, "a long key");
    }

    @Test
    void anotherTypeOrALostSnapshotReadsTheText() {
        record Renamed(int size, String secret) {}
        Json json = withSnapshots.encode(new Masked("a", 1), Masked.class);
        assertNotNull(json.snapshot());
        withSnapshots.check(Renamed.class);
        assertEquals(new Renamed(1, "a"), withSnapshots.decode(json, Renamed.class));
        json.snapshot().clear();
        assertEquals(new Masked("a", 1), withSnapshots.decode(json, Masked.class));
    }

    @Test
    void aChangedMapperTakesTheGeneralPath() {
        var snake = new Codec(mapper -> mapper.propertyNamingStrategy(PropertyNamingStrategies.SNAKE_CASE));
        assertNull(snake.encode(new Line("a", 1, 2, 3, true), Line.class).snapshot());
    }

    /** Returns the JSON of the short path, or null if both paths refuse the value. */
    private Json encodeBoth(Object value, Type type, String where) throws Exception {
        String expected = outcomeOf(() -> general.encode(value, type).text());
        assertEquals(expected, outcomeOf(() -> withSnapshots.encode(value, type).text()), where);
        assertEquals(
                outcomeOf(() -> general.encodeStepInput(value, type).text()),
                outcomeOf(() -> withSnapshots.encodeStepInput(value, type).text()),
                where);
        assertEquals(generalLosses, shortLosses, where);
        if (expected.startsWith("fusee.errors.")) {
            return null;
        }
        Json json = withSnapshots.encode(value, type);
        assertEquals(new Json(expected), json, where);
        assertEquals(Json.hasOrdinaryNumbers(new Json(expected)), Json.hasOrdinaryNumbers(json), where);
        generalLosses.clear();
        shortLosses.clear();
        return json;
    }

    /** Returns the copy of the short path. It must share with other values only what the general path's copy shares. */
    private Object decodeBoth(Json json, Type type, Object original, String where) throws Exception {
        var text = new Json(json.text());
        Object expected = general.decode(text, type);
        Object copy = withSnapshots.decode(json, type);
        assertEquals(
                describeAfter(expected, original, general.decodeWithExceptions(text, type)),
                describeAfter(copy, original, withSnapshots.decodeWithExceptions(json, type)),
                where);
        for (Object decoded : new Object[] {copy, original}) {
            assertEquals(
                    general.differenceOnRereading(decoded, text, type) == null,
                    withSnapshots.differenceOnRereading(decoded, json, type) == null,
                    where);
        }
        return copy;
    }

    private static String outcomeOf(Callable<String> call) throws Exception {
        try {
            return call.call();
        } catch (FuseeException e) {
            return e.toString();
        }
    }

    private static List<String> describeAfter(Object copy, Object original, Object otherCopy) throws Exception {
        Set<Object> seen = Collections.newSetFromMap(new IdentityHashMap<>());
        partsOf(original).forEach(seen::add);
        var lines = new ArrayList<String>();
        for (Object one : new Object[] {otherCopy, copy}) {
            for (Object part : partsOf(one)) {
                lines.add(part == null ? "null" : part.getClass() + " " + part + (seen.add(part) ? "" : " shared"));
            }
        }
        return lines;
    }

    /** Lists a value and all that it holds. */
    private static List<Object> partsOf(Object value) throws Exception {
        var direct = new ArrayList<>();
        if (value instanceof List<?> items) {
            direct.addAll(items);
        } else if (value instanceof Map<?, ?> map) {
            direct.addAll(map.keySet());
            direct.addAll(map.values());
        } else if (value instanceof Record) {
            for (Field field : Differences.FIELDS.get(value.getClass())) {
                direct.add(field.get(value));
            }
        }
        var all = new ArrayList<>(Collections.singletonList(value));
        for (Object part : direct) {
            all.addAll(partsOf(part));
        }
        return all;
    }

    /** Sometimes changes one list or map within a value. */
    private static void change(Object value, Random random) throws Exception {
        Object part = pick(random, partsOf(value).toArray());
        if (part instanceof ArrayList<?> items && !items.isEmpty()) {
            switch (random.nextInt(4)) {
                case 0 -> items.add(null);
                case 1 -> items.remove(items.size() - 1);
                case 2 -> items.set(items.size() - 1, null);
                default -> Collections.reverse(items);
            }
        } else if (part instanceof LinkedHashMap<?, ?> map && !map.isEmpty()) {
            @SuppressWarnings("unchecked")
            var entries = (Map<Object, Object>) map;
            Object last = List.copyOf(map.entrySet()).get(map.size() - 1).getKey();
            switch (random.nextInt(4)) {
                case 0 -> entries.put("added", null);
                case 1 -> entries.remove(last);
                case 2 -> entries.put(last, null);
                default -> entries.put("renamed", entries.remove(last));
            }
        }
    }

    private static Object pick(Random random, Object... choices) {
        return choices[random.nextInt(choices.length)];
    }

    /** Makes a value of a type. A few of its parts are ones that the short path must decline. */
    @SuppressWarnings({"JdkObsolete", "IdentityHashMapUsage"})
    private static Object make(JavaType type, Random random, int depth) throws Exception {
        Class<?> raw = type.getRawClass();
        if (!raw.isPrimitive() && depth > 0 && random.nextInt(8) < (depth > 4 ? 8 : 1)) {
            return null;
        }
        boolean isOdd = random.nextInt(25) == 0;
        if (raw == List.class) {
            @SuppressWarnings("unchecked")
            var items = (List<Object>) (isOdd ? new Page() : pick(random, new ArrayList<>(), new LinkedList<>()));
            for (int left = random.nextInt(4); left > 0; left--) {
                // Java erases the type of the items, so a list can hold those of another.
                items.add(random.nextInt(60) == 0 ? (Object) 5 : make(type.getContentType(), random, depth + 1));
            }
            return items;
        }
        if (raw == Map.class) {
            Map<Object, Object> map = random.nextBoolean() ? new LinkedHashMap<>() : new HashMap<>();
            if (isOdd) {
                map = new IdentityHashMap<>();
                map.put(pick(random, null, 5, new String("k")), null);
                map.put("k", null);
            }
            for (int left = random.nextInt(4); left > 0; left--) {
                map.put(text(random, random.nextInt(25) == 0), make(type.getContentType(), random, depth + 1));
            }
            return map;
        }
        if (!raw.isRecord()) {
            return raw.isEnum() ? pick(random, (Object[]) raw.getEnumConstants()) : scalar(raw, random, isOdd);
        }
        RecordComponent[] components = raw.getRecordComponents();
        Object[] arguments = new Object[components.length];
        for (int i = 0; i < arguments.length; i++) {
            JavaType part = TYPES.resolveMemberType(components[i].getGenericType(), type.getBindings());
            arguments[i] = make(part, random, depth + 1);
        }
        if (raw == Few.class && arguments[0] != null) {
            arguments[0] = new LinkedList<>((List<?>) arguments[0]);
        }
        return raw.getDeclaredConstructor(
                        Stream.of(components).map(RecordComponent::getType).toArray(Class<?>[]::new))
                .newInstance(arguments);
    }

    private static Object scalar(Class<?> type, Random random, boolean isOdd) {
        long whole = random.nextLong() >> random.nextInt(64);
        return switch (type.getSimpleName()) {
            case "String" -> text(random, isOdd);
            case "int", "Integer" -> (int) whole;
            case "long", "Long" -> whole;
            case "boolean", "Boolean" -> random.nextBoolean();
            case "float" -> random.nextFloat();
            case "double", "Double" ->
                isOdd
                        ? pick(random, Double.NaN, Double.NEGATIVE_INFINITY, 1e100, -1e300)
                        : pick(
                                random,
                                -0.0,
                                Double.MIN_VALUE,
                                1e22,
                                whole / 100.0,
                                Double.longBitsToDouble(random.nextLong()));
            case "BigDecimal" ->
                isOdd
                        ? pick(random, new BigDecimal("9".repeat(1001)), new BigDecimal("1e999999"))
                        : new BigDecimal(BigInteger.valueOf(whole), random.nextInt(60) - 30);
            case "UUID" -> new UUID(whole, random.nextLong());
            case "Instant" ->
                isOdd
                        ? pick(random, Instant.MIN, Instant.MAX, Instant.EPOCH)
                        : Instant.ofEpochSecond(whole % 400_000_000_000L, random.nextLong(3) * random.nextInt(1 << 28));
            case "LocalDate" -> isOdd ? LocalDate.MIN : LocalDate.ofEpochDay(whole % 4_000_000);
            default -> pick(random, whole, "text", new Paid(whole));
        };
    }

    private static String text(Random random, boolean isOdd) {
        var text = new StringBuilder(isOdd ? (String) pick(random, "\ud83d", "\ude00x", PassedExceptions.KEY) : "");
        for (int left = random.nextInt(4); left > 0; left--) {
            text.append(pick(random, "a", "1e999", "\"", "\\", "\\ud800", "\n", "\0", "é", "😀", " ", "stackTrace"));
        }
        return text.toString();
    }
}
