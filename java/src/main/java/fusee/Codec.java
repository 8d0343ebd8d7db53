package fusee;

import com.fasterxml.jackson.annotation.JsonInclude;
import fusee.errors.DecodeException;
import fusee.errors.EncodeException;
import java.lang.reflect.Type;
import java.util.ArrayList;
import java.util.Collection;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Consumer;
import java.util.function.Predicate;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import tools.jackson.core.JacksonException;
import tools.jackson.core.JsonParser;
import tools.jackson.core.JsonToken;
import tools.jackson.databind.DeserializationContext;
import tools.jackson.databind.JavaType;
import tools.jackson.databind.JsonNode;
import tools.jackson.databind.ObjectReader;
import tools.jackson.databind.ObjectWriter;
import tools.jackson.databind.ValueDeserializer;
import tools.jackson.databind.cfg.MapperConfig;
import tools.jackson.databind.deser.AbstractDeserializer;
import tools.jackson.databind.deser.bean.BeanDeserializerBase;
import tools.jackson.databind.exc.UnrecognizedPropertyException;
import tools.jackson.databind.introspect.Annotated;
import tools.jackson.databind.introspect.AnnotationIntrospectorPair;
import tools.jackson.databind.introspect.NopAnnotationIntrospector;
import tools.jackson.databind.json.JsonMapper;
import tools.jackson.databind.util.RawValue;

/** Turns the application's values into JSON and back, and refuses those that would lose data. */
final class Codec {
    /** Only this codec uses {@link Snapshots}, because a customizer may change how Jackson stores a plain type. */
    static final Codec DEFAULT = new Codec(_ -> {}, Rules.PRESENT, true, _ -> {}, new ConcurrentHashMap<>());

    /**
     * What depends on the format level of a run, because it changes what the run's code sees.
     *
     * @param storesSameData it takes a value whose copy has the same data in another class, and also NaN
     * @param appliesJackson3 the annotations that only Jackson 3 has apply
     * @param refusesGuesses it refuses an object in which no key matches, and a time without a unit
     * @param reportsJdkLosses it reports a scalar of the JDK that loses its class, and a collection that loses its order
     * @param keepsExceptions the fields of an exception may hold exceptions, and it reports one that loses its class
     */
    record Rules(
            boolean storesSameData,
            boolean appliesJackson3,
            boolean refusesGuesses,
            boolean reportsJdkLosses,
            boolean keepsExceptions) {
        static final Rules PRESENT = new Rules(true, true, true, true, true);
        static final Rules BELOW_LEVEL_9 = new Rules(true, false, false, false, false);
        static final Rules BELOW_LEVEL_7 = new Rules(false, false, false, false, false);
    }

    static final int DEPTH_MAX = 60;

    private static final Set<Type> EXACT =
            Set.of(String.class, Integer.class, Long.class, Boolean.class, int.class, long.class, boolean.class);

    /** Only a plain type has snapshots. */
    private record Binding(ObjectReader reader, ObjectWriter writer, Snapshots snapshots) {}

    private final Rules rules;
    private final Annotations annotations;
    private final JsonMapper mapper;
    private final JsonMapper withAllKeys;
    private final Differences differences;
    private final Map<Type, Binding> bindings;
    private final RecentCopies copies;
    private final Consumer<JsonMapper.Builder> customizer;
    private final boolean usesSnapshots;

    /** Gets the text of each loss. It may throw, which refuses the value. */
    private final Consumer<Losses.Loss> reporter;

    /** Records the exceptions within a value. It is null in a codec that belongs to no {@link Setup}. */
    volatile Failures failures;

    /** The codecs that {@link #with} has made. They share this map. */
    private final Map<Rules, Codec> variants;

    private Codec withExceptions;

    Codec(Consumer<JsonMapper.Builder> customizer) {
        this(customizer, Rules.PRESENT, false, _ -> {}, new ConcurrentHashMap<>());
    }

    /** Makes a codec that shares the mapper and the caches of another, and reports its losses. */
    Codec(Codec shared, Consumer<Losses.Loss> reporter) {
        this.reporter = reporter;
        variants = new ConcurrentHashMap<>();
        rules = shared.rules;
        customizer = shared.customizer;
        usesSnapshots = shared.usesSnapshots;
        annotations = shared.annotations;
        mapper = shared.mapper;
        withAllKeys = shared.withAllKeys;
        differences = shared.differences;
        bindings = shared.bindings;
        copies = shared.copies;
    }

    private Codec(
            Consumer<JsonMapper.Builder> customizer,
            Rules rules,
            boolean usesSnapshots,
            Consumer<Losses.Loss> reporter,
            Map<Rules, Codec> variants) {
        this.customizer = customizer;
        this.rules = rules;
        this.reporter = reporter;
        this.usesSnapshots = usesSnapshots;
        this.variants = variants;
        bindings = new ConcurrentHashMap<>();
        copies = new RecentCopies();
        annotations = Annotations.of(rules.appliesJackson3);
        JsonMapper.Builder builder = Mappers.forValues(rules, annotations);
        customizer.accept(builder);
        mapper = builder.build();
        differences = new Differences(mapper, rules);
        var always = new NopAnnotationIntrospector() {
            @Override
            public JsonInclude.Value findPropertyInclusion(MapperConfig<?> config, Annotated member) {
                return JsonInclude.Value.construct(JsonInclude.Include.ALWAYS, JsonInclude.Include.ALWAYS);
            }
        };
        withAllKeys = mapper.rebuild()
                .annotationIntrospector(AnnotationIntrospectorPair.create(always, annotations))
                .build();
    }

    /** Returns a codec that differs from this one only in its rules. */
    Codec with(Rules other) {
        if (other.equals(rules)) {
            return this;
        }
        return variants.computeIfAbsent(other, _ -> {
            var codec = new Codec(customizer, other, usesSnapshots && other.storesSameData, reporter, variants);
            codec.failures = failures;
            return codec;
        });
    }

    /** Returns a codec that also stores exceptions. A value without any never needs it. */
    private synchronized Codec withExceptions() {
        if (withExceptions == null) {
            Consumer<JsonMapper.Builder> module = own -> own.addModule(new PassedExceptions(() -> failures));
            withExceptions = new Codec(module.andThen(customizer), rules, false, reporter, new ConcurrentHashMap<>());
        }
        return withExceptions;
    }

    /** Like {@link #check}, but the step's input may hold exceptions. */
    void checkStep(Signature types) {
        try {
            check(types.input());
        } catch (EncodeException e) {
            withExceptions().check(types.input());
        }
        check(types.output());
    }

    /** Like {@link #encode}, but the value may hold exceptions. */
    Json encodeStepInput(Object value, Type type) {
        try {
            return encode(value, type, Use.STEP_INPUT);
        } catch (EncodeException e) {
            return withExceptions().encode(value, type);
        }
    }

    /** Reads what {@link #encodeStepInput} or {@link #encodeDetail} has written. */
    @SuppressWarnings({"unchecked", "TypeParameterUnusedInFormals"})
    <T> T decodeWithExceptions(Json json, Type type) {
        Object copy = fromSnapshot(json, type);
        if (copy != null) {
            return (T) copy;
        }
        if (json != null && json.text().contains('"' + PassedExceptions.KEY + '"')) {
            return withExceptions().decode(json, type);
        }
        try {
            return decode(json, type);
        } catch (DecodeException e) {
            if (bindings.containsKey(type)) {
                throw e;
            }
            return withExceptions().decode(json, type); // The type has a field for an exception, which is null.
        }
    }

    /** Reports whether a type stands for the absence of a value. */
    static boolean isNothing(Type type) {
        return type.equals(Void.class) || type.equals(void.class) || type.equals(Signal.Empty.class);
    }

    static boolean takesAnything(Type type) {
        return isNothing(type) || isTree(type);
    }

    private static boolean isTree(Type type) {
        return type.equals(JsonNode.class) || Jackson2.isTreeType(type);
    }

    private static boolean isExact(Type type) {
        return EXACT.contains(type) || isTree(type);
    }

    /** Refuses a type of which Jackson can read no value. */
    void check(Type... types) {
        for (Type type : types) {
            if (!isNothing(type)) {
                bindings.computeIfAbsent(type, this::bind);
            }
        }
    }

    private Binding bind(Type type) {
        JavaType resolved = mapper.constructType(type);
        try {
            DeserializationContext readers = mapper._deserializationContext();
            requireReadable(resolved, readers, new HashSet<>());
            // Jackson tells a serializer the declared type only for a field, and JdbcValues needs it.
            ObjectWriter writer = mapper.writerFor(resolved).withAttribute(JavaType.class, resolved);
            Shape shape = usesSnapshots && !isExact(type)
                    ? Shape.of(resolved, readers, mapper._serializationContext())
                    : null;
            return new Binding(mapper.readerFor(resolved), writer, shape == null ? null : new Snapshots(shape, writer));
        } catch (RuntimeException e) {
            throw new EncodeException("cannot store the type " + resolved.toCanonical() + ": " + textOf(e), null);
        }
    }

    private static void requireReadable(JavaType type, DeserializationContext context, Set<JavaType> seen) {
        if (type == null || type.getTypeHandler() != null || type.getValueHandler() != null || !seen.add(type)) {
            return;
        }
        requireReadable(context.findRootValueDeserializer(type), type, context, seen);
    }

    private static void requireReadable(
            ValueDeserializer<?> reader, JavaType type, DeserializationContext context, Set<JavaType> seen) {
        if (reader instanceof AbstractDeserializer) {
            throw new IllegalArgumentException(
                    type.toCanonical() + " is abstract; use a record, or add @JsonTypeInfo and @JsonSubTypes");
        }
        if (reader instanceof BeanDeserializerBase bean) {
            var maker = bean.getValueInstantiator();
            if (!maker.canInstantiate() && !maker.canCreateFromBigDecimal() && !maker.canCreateFromBigInteger()) {
                throw new IllegalArgumentException(
                        "Jackson cannot construct " + type.toCanonical() + "; " + remedyFor(type.getRawClass()));
            }
            for (var properties = bean.properties(); properties.hasNext(); ) {
                var property = properties.next();
                if (!property.hasValueTypeDeserializer() && seen.add(property.getType())) {
                    requireReadable(property.getValueDeserializer(), property.getType(), context, seen);
                }
            }
        } else if (reader != null && reader.logicalType() != null) { // It is one of Jackson's own.
            requireReadable(type.getContentType(), context, seen);
        }
    }

    private static String remedyFor(Class<?> type) {
        return Stream.of(type.getAnnotations())
                        .anyMatch(one -> one.annotationType().getName().equals("kotlin.Metadata"))
                ? "add tools.jackson.module:jackson-module-kotlin, and call builder.mapper { it.addModule(kotlinModule()) }"
                : "use a record, a static class with a constructor without parameters, @JsonCreator, or a deserializer in builder.mapper";
    }

    /** Returns the JSON of a value, or null if its type has no values. */
    Json encode(Object value, Type type) {
        return encode(value, type, Use.VALUE);
    }

    /** Like {@link #encode}, for a field of an exception. A failure must not hold its run for a Long in its details. */
    Json encodeDetail(Object value, Type type) {
        try {
            return encode(value, type, Use.DETAIL);
        } catch (EncodeException e) {
            if (!rules.keepsExceptions) {
                throw e;
            }
            return withExceptions().encode(value, type, Use.DETAIL_WITH_EXCEPTIONS);
        }
    }

    boolean keepsExceptions() {
        return rules.keepsExceptions;
    }

    private enum Use {
        VALUE,
        STEP_INPUT,
        DETAIL,
        DETAIL_WITH_EXCEPTIONS
    }

    private Json encode(Object value, Type type, Use use) {
        if (isNothing(type)) {
            return null;
        }
        Binding binding = bindings.computeIfAbsent(type, this::bind);
        if (isExact(type)) {
            return write(binding.writer, value);
        }
        Json plain = binding.snapshots == null
                ? null
                : binding.snapshots.encode(value, (text, copy) -> copies.put(type, text, copy));
        if (plain != null) {
            return plain;
        }
        Json json = write(binding.writer, value, text -> copies.get(type, text) != null);
        if (use == Use.STEP_INPUT && json.text().contains("\"stackTrace\"")) {
            return withExceptions()
                    .encode(value, type); // Jackson writes the JDK's exceptions, but loses their classes.
        }
        if (use == Use.DETAIL && rules.keepsExceptions && json.text().contains("\"stackTrace\"")) {
            throw new EncodeException("the value may hold an exception", null); // The caller tries the other codec.
        }
        var losses = new Losses(type, rules.reportsJdkLosses && (use == Use.VALUE || use == Use.STEP_INPUT));
        String difference;
        try {
            difference = compare(value, json, type, binding, losses);
        } catch (RuntimeException | StackOverflowError e) {
            difference = " cannot be read back: " + textOf(e);
        }
        if (difference != null) {
            throw new EncodeException(
                    "cannot store a " + type.getTypeName() + ", because the value" + difference, null);
        }
        losses.found().forEach(reporter);
        return json;
    }

    /** Returns how the copy that a type reads from the JSON of a value differs from that value, or null. */
    private String compare(Object value, Json json, Type type, Binding binding, Losses losses) {
        Object known = copies.get(type, json.text());
        if (known != null && differences.between(value, known, losses) == null) {
            return null;
        }
        losses.seen.clear();
        Object copy = read(json, binding, new ArrayList<>(0));
        String difference = differences.between(value, copy, losses);
        if (difference == null) {
            copies.put(type, json.text(), copy);
        }
        return difference;
    }

    /** Encodes a value whose reader chooses the type. */
    Json encodeUntyped(Object value) {
        Object plain = value instanceof Optional<?> optional ? optional.orElse(null) : value;
        if (plain instanceof Collection<?> items) { // Within an erased list, Jackson leaves out the IDs of types.
            return write(
                    mapper.writer(),
                    items.stream()
                            .map(item -> new RawValue(writeAsItsClass(item).text()))
                            .toList());
        }
        return writeAsItsClass(plain);
    }

    /** Writes a value, and reports what even a reader that declares its class would not get. */
    private Json writeAsItsClass(Object value) {
        Json json = write(mapper.writer(), value);
        if (differences.mayLoseParts(value)) {
            var losses = new Losses(value.getClass(), rules.reportsJdkLosses);
            try {
                Binding binding = bindings.computeIfAbsent(value.getClass(), this::bind);
                Optional.ofNullable(compare(value, json, value.getClass(), binding, losses))
                        .ifPresent(losses::addDifference);
            } catch (RuntimeException | StackOverflowError e) {
                return json; // Its reader must have another class.
            }
            losses.found().forEach(reporter);
        }
        return json;
    }

    private static Json write(ObjectWriter writer, Object value) {
        return write(writer, value, text -> false);
    }

    private static Json write(ObjectWriter writer, Object value, Predicate<String> isValid) {
        try {
            String text = writer.writeValueAsString(value);
            return isValid.test(text) ? new Json(text) : validated(text);
        } catch (RuntimeException | StackOverflowError e) {
            throw new EncodeException("cannot store the value: " + textOf(e), null);
        }
    }

    /** Parses what Jackson has written, because a raw value or half of a surrogate pair would end the host. */
    private static Json validated(String text) {
        boolean mayHaveHalfPair = !Json.isUnicode(text) || text.contains("\\u");
        try (JsonParser in = DEFAULT.mapper.createParser(text)) {
            for (JsonToken token = in.nextToken(); token != null; token = in.nextToken()) {
                if (in.streamReadContext().getNestingDepth() > DEPTH_MAX) {
                    throw new IllegalArgumentException("it has more than " + DEPTH_MAX + " levels");
                }
                if (mayHaveHalfPair
                        && (token == JsonToken.VALUE_STRING || token == JsonToken.PROPERTY_NAME)
                        && !Json.isUnicode(in.getString())) {
                    throw new IllegalArgumentException(
                            "a string has half of a surrogate pair, as after a cut through an emoji");
                }
            }
            if (in.streamReadContext().getEntryCount() != 1) {
                throw new IllegalArgumentException("its serializer has not written exactly one value");
            }
        } catch (JacksonException e) {
            throw new IllegalArgumentException(
                    "it is no valid JSON: " + e.getOriginalMessage().replaceFirst(": enable .*", ""), e);
        }
        return new Json(text.replace('\n', ' '));
    }

    @SuppressWarnings({"unchecked", "TypeParameterUnusedInFormals"}) // The caller's declaration pairs T with the type.
    <T> T decode(Json json, Type type) {
        Object copy = fromSnapshot(json, type);
        return (T) (copy != null ? copy : decode(json, type, new ArrayList<>(0)));
    }

    /** Returns a new copy of a value that this process has written as the same type, or null. */
    private Object fromSnapshot(Json json, Type type) {
        Snapshots snapshots = snapshotsOf(type);
        return snapshots == null ? null : snapshots.decode(json);
    }

    private Snapshots snapshotsOf(Type type) {
        Binding binding = bindings.get(type);
        return binding == null ? null : binding.snapshots;
    }

    /** Describes an object in the value that lacks an optional field and has an unknown key, or returns null. */
    String likelyRename(Json json, Type type) {
        var renames = new ArrayList<String>();
        decode(json, type, renames);
        return renames.isEmpty() ? null : renames.getFirst();
    }

    private Object decode(Json json, Type type, List<String> renames) {
        if (isNothing(type)) {
            return type.equals(Signal.Empty.class) ? Signal.Empty.VALUE : null;
        }
        try {
            return readEitherForm(json == null ? Json.NULL : json, type, renames);
        } catch (RuntimeException e) {
            throw new DecodeException("cannot read the value as " + type.getTypeName() + ": " + textOf(e), null);
        }
    }

    /** Decodes a value again, and returns how the two differ, or null. A random default of a missing field does. */
    String differenceOnRereading(Object decoded, Json json, Type type) {
        Snapshots snapshots = snapshotsOf(type);
        if (isExact(type) || takesAnything(type) || (snapshots != null && snapshots.isOf(decoded, json))) {
            return null;
        }
        Object known = json == null ? null : copies.get(type, json.text());
        return known != null && differences.between(decoded, known) == null
                ? null
                : differences.between(decoded, decode(json, type));
    }

    /**
     * Reads a value that a run of any level may have written. Runs below level 9 ignore Jackson 3's annotations, and their
     * values reach newer runs and clients, whose values reach them in turn.
     */
    private Object readEitherForm(Json json, Type type, List<String> renames) {
        Binding binding = bindings.computeIfAbsent(type, this::bind);
        Object value;
        try {
            value = read(json, binding, renames);
        } catch (RuntimeException e) {
            return readOtherForm(json, type).orElseThrow(() -> e);
        }
        if (!annotations.hasMetJackson3 || writes(value, type, json, false)) {
            return value;
        }
        Optional<Object> other = readOtherForm(json, type);
        other.ifPresent(_ -> renames.clear());
        return other.orElse(value);
    }

    /** Returns the value for which the other level writes all of this JSON, unless this level would do so too. */
    private Optional<Object> readOtherForm(Json json, Type type) {
        if (!annotations.hasMetJackson3) {
            return Optional.empty();
        }
        Codec other = with(rules.appliesJackson3 ? Rules.BELOW_LEVEL_9 : Rules.PRESENT);
        try {
            return Optional.ofNullable(
                            other.read(json, other.bindings.computeIfAbsent(type, other::bind), new ArrayList<>(0)))
                    .filter(value -> other.writes(value, type, json, true) && !writes(value, type, json, true));
        } catch (RuntimeException e) {
            return Optional.empty();
        }
    }

    /** Reports whether the JSON of a value has all the keys of another JSON, and if asked also its scalars. */
    private boolean writes(Object value, Type type, Json json, boolean comparesScalars) {
        try {
            String text = bindings.get(type).writer.writeValueAsString(value);
            return text.equals(json.text())
                    || includes(mapper.readTree(text), mapper.readTree(json.text()), comparesScalars);
        } catch (RuntimeException e) {
            return false;
        }
    }

    private static boolean includes(JsonNode whole, JsonNode part, boolean comparesScalars) {
        if (part.isObject()) {
            return part.properties().stream()
                    .allMatch(field -> whole.has(field.getKey())
                            && includes(whole.get(field.getKey()), field.getValue(), comparesScalars));
        }
        if (part.isArray()) {
            return IntStream.range(0, part.size()).allMatch(i -> includes(whole.path(i), part.get(i), comparesScalars));
        }
        return !comparesScalars || Differences.isSameScalar(whole, part);
    }

    private Object read(Json json, Binding binding, List<String> renames) {
        try {
            return binding.reader.readValue(json.text());
        } catch (UnrecognizedPropertyException e) {
            var unknown = new UnknownKeys(rules.refusesGuesses);
            Object value = binding.reader.withHandler(unknown).readValue(json.text());
            String rewritten =
                    withAllKeys.writerFor(binding.reader.getValueType()).writeValueAsString(value);
            unknown.check(mapper.readTree(json.text()), mapper.readTree(rewritten));
            renames.addAll(unknown.renames);
            return value;
        }
    }

    private static String textOf(Throwable error) {
        if (error instanceof JacksonException e && !e.getPath().isEmpty()) {
            return e.getOriginalMessage() + ", in " + e.getPath().getLast();
        }
        return error instanceof JacksonException e
                ? e.getOriginalMessage()
                : Objects.toString(error.getMessage(), error.toString());
    }
}
