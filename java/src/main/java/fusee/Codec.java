package fusee;

import com.fasterxml.jackson.annotation.JsonAutoDetect;
import com.fasterxml.jackson.annotation.JsonFormat;
import com.fasterxml.jackson.annotation.JsonInclude;
import com.fasterxml.jackson.annotation.PropertyAccessor;
import com.fasterxml.jackson.core.JsonGenerator;
import com.fasterxml.jackson.core.JsonParser;
import com.fasterxml.jackson.core.JsonProcessingException;
import com.fasterxml.jackson.core.JsonToken;
import com.fasterxml.jackson.core.StreamReadFeature;
import com.fasterxml.jackson.core.json.JsonWriteFeature;
import com.fasterxml.jackson.databind.BeanProperty;
import com.fasterxml.jackson.databind.DeserializationContext;
import com.fasterxml.jackson.databind.DeserializationFeature;
import com.fasterxml.jackson.databind.JavaType;
import com.fasterxml.jackson.databind.JsonDeserializer;
import com.fasterxml.jackson.databind.JsonMappingException;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.JsonSerializer;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.ObjectReader;
import com.fasterxml.jackson.databind.ObjectWriter;
import com.fasterxml.jackson.databind.SerializationFeature;
import com.fasterxml.jackson.databind.SerializerProvider;
import com.fasterxml.jackson.databind.cfg.CoercionAction;
import com.fasterxml.jackson.databind.cfg.CoercionInputShape;
import com.fasterxml.jackson.databind.cfg.JsonNodeFeature;
import com.fasterxml.jackson.databind.deser.AbstractDeserializer;
import com.fasterxml.jackson.databind.deser.BeanDeserializerBase;
import com.fasterxml.jackson.databind.deser.DefaultDeserializationContext;
import com.fasterxml.jackson.databind.deser.DeserializationProblemHandler;
import com.fasterxml.jackson.databind.exc.UnrecognizedPropertyException;
import com.fasterxml.jackson.databind.introspect.Annotated;
import com.fasterxml.jackson.databind.introspect.AnnotatedMember;
import com.fasterxml.jackson.databind.introspect.JacksonAnnotationIntrospector;
import com.fasterxml.jackson.databind.introspect.NopAnnotationIntrospector;
import com.fasterxml.jackson.databind.json.JsonMapper;
import com.fasterxml.jackson.databind.module.SimpleModule;
import com.fasterxml.jackson.databind.ser.std.ToStringSerializer;
import com.fasterxml.jackson.databind.type.LogicalType;
import com.fasterxml.jackson.databind.util.RawValue;
import com.fasterxml.jackson.datatype.jdk8.Jdk8Module;
import com.fasterxml.jackson.datatype.jsr310.JavaTimeModule;
import fusee.errors.DecodeException;
import fusee.errors.EncodeException;
import java.io.File;
import java.io.IOException;
import java.lang.reflect.Type;
import java.math.BigDecimal;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.HashSet;
import java.util.Iterator;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Consumer;
import java.util.function.Predicate;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/** Turns the application's values into JSON and back, and refuses those that would lose data. */
final class Codec {
    /** Only this codec uses {@link Snapshots}, because a customizer may change how Jackson stores a plain type. */
    static final Codec DEFAULT = new Codec(mapper -> {}, false, true, loss -> {});

    static final int DEPTH_MAX = 60;

    private static final Set<Type> EXACT = Set.of(
            String.class,
            Integer.class,
            Long.class,
            Boolean.class,
            int.class,
            long.class,
            boolean.class,
            JsonNode.class);

    /** Only a plain type has snapshots. */
    private record Binding(ObjectReader reader, ObjectWriter writer, Snapshots snapshots) {}

    private final ObjectMapper mapper;
    private final ObjectMapper withAllKeys;
    private final Differences differences;
    private final Map<Type, Binding> bindings;
    private final RecentCopies copies;
    private final Consumer<ObjectMapper> customizer;
    private final boolean usesSnapshots;

    /** Gets the text of each loss. It may throw, which refuses the value. */
    private final Consumer<Losses.Loss> reporter;

    /** Records the exceptions in the inputs of steps. It is null in a codec that belongs to no {@link Setup}. */
    volatile Failures failures;

    private Codec former;
    private Codec withExceptions;

    Codec(Consumer<ObjectMapper> customizer) {
        this(customizer, false, false, loss -> {});
    }

    /** Makes a codec that shares the mapper and the caches of another, and reports its losses. */
    Codec(Codec shared, Consumer<Losses.Loss> reporter) {
        this.reporter = reporter;
        customizer = shared.customizer;
        usesSnapshots = shared.usesSnapshots;
        mapper = shared.mapper;
        withAllKeys = shared.withAllKeys;
        differences = shared.differences;
        bindings = shared.bindings;
        copies = shared.copies;
    }

    private Codec(
            Consumer<ObjectMapper> customizer,
            boolean isFormer,
            boolean usesSnapshots,
            Consumer<Losses.Loss> reporter) {
        this.customizer = customizer;
        this.reporter = reporter;
        this.usesSnapshots = usesSnapshots;
        bindings = new ConcurrentHashMap<>();
        copies = new RecentCopies();
        mapper = newMapper(isFormer);
        customizer.accept(mapper);
        differences = new Differences(mapper, isFormer);
        var always = new NopAnnotationIntrospector() {
            @Override
            public JsonInclude.Value findPropertyInclusion(Annotated member) {
                return JsonInclude.Value.construct(JsonInclude.Include.ALWAYS, JsonInclude.Include.ALWAYS);
            }
        };
        withAllKeys = mapper.copy();
        withAllKeys.setConfig(withAllKeys.getSerializationConfig().withInsertedAnnotationIntrospector(always));
    }

    /** Returns a codec that refuses the values that release 0.4.0 refuses, in the same words. */
    synchronized Codec former() {
        if (former == null) {
            former = new Codec(customizer, true, false, reporter);
        }
        return former;
    }

    /** Returns a codec that also stores exceptions. An input without any never needs it. */
    private synchronized Codec withExceptions() {
        if (withExceptions == null) {
            Consumer<ObjectMapper> module = own -> own.registerModule(new PassedExceptions(() -> failures));
            withExceptions = new Codec(module.andThen(customizer), false, false, reporter);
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
            return encode(value, type, true);
        } catch (EncodeException e) {
            return withExceptions().encode(value, type);
        }
    }

    /** Reads what {@link #encodeStepInput} has written. */
    @SuppressWarnings({"unchecked", "TypeParameterUnusedInFormals"})
    <T> T decodeStepInput(Json json, Type type) {
        Object copy = fromSnapshot(json, type);
        if (copy != null) {
            return (T) copy;
        }
        if (json != null && json.text().contains(PassedExceptions.KEY)) {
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

    private static ObjectMapper newMapper(boolean isFormer) {
        var durations = new JsonSerializer<Duration>() {
            @Override
            public void serialize(Duration value, JsonGenerator out, SerializerProvider provider) throws IOException {
                out.writeString((value.isNegative() ? "-" : "") + value.abs()); // Only Java reads PT-1S.
            }
        };
        var annotations = new JacksonAnnotationIntrospector() {
            @Override
            public boolean hasIgnoreMarker(AnnotatedMember member) { // The copy computes Kotlin's "by lazy" again.
                return super.hasIgnoreMarker(member)
                        || (member.getName().endsWith("$delegate")
                                && member.getRawType().getName().equals("kotlin.Lazy"));
            }
        };
        JsonMapper.Builder builder = JsonMapper.builder(Json.newFactory().build())
                .enable(StreamReadFeature.USE_FAST_DOUBLE_PARSER)
                .annotationIntrospector(annotations)
                .addModules(new Jdk8Module(), new JavaTimeModule(), new Jackson3Trees())
                .addModule(new SimpleModule("fusee")
                        .addSerializer(Duration.class, durations)
                        .addSerializer(Path.class, ToStringSerializer.instance)
                        .addSerializer(File.class, ToStringSerializer.instance)
                        // A HashSet of enums has another order in each process.
                        .addAbstractTypeMapping(Set.class, LinkedHashSet.class))
                .visibility(PropertyAccessor.FIELD, JsonAutoDetect.Visibility.ANY)
                .visibility(PropertyAccessor.SETTER, JsonAutoDetect.Visibility.NONE)
                .visibility(PropertyAccessor.GETTER, JsonAutoDetect.Visibility.NONE)
                .visibility(PropertyAccessor.IS_GETTER, JsonAutoDetect.Visibility.NONE)
                .withConfigOverride(
                        BigDecimal.class, it -> it.setFormat(JsonFormat.Value.forShape(JsonFormat.Shape.STRING)))
                .withCoercionConfig(
                        LogicalType.Textual,
                        it -> it.setCoercion(CoercionInputShape.Integer, CoercionAction.Fail)
                                .setCoercion(CoercionInputShape.Float, CoercionAction.Fail)
                                .setCoercion(CoercionInputShape.Boolean, CoercionAction.Fail))
                .withCoercionConfig(
                        LogicalType.Boolean, it -> it.setCoercion(CoercionInputShape.Integer, CoercionAction.Fail))
                .withCoercionConfigDefaults(it -> it.setCoercion(CoercionInputShape.EmptyString, CoercionAction.Fail))
                .disable(JsonNodeFeature.STRIP_TRAILING_BIGDECIMAL_ZEROES)
                .enable(JsonNodeFeature.USE_BIG_DECIMAL_FOR_FLOATS)
                .enable(SerializationFeature.WRITE_DATES_WITH_ZONE_ID)
                .disable(SerializationFeature.WRITE_DATES_AS_TIMESTAMPS, SerializationFeature.FAIL_ON_EMPTY_BEANS)
                .enable(
                        DeserializationFeature.FAIL_ON_NULL_FOR_PRIMITIVES,
                        DeserializationFeature.FAIL_ON_NUMBERS_FOR_ENUMS)
                .disable(
                        DeserializationFeature.ACCEPT_FLOAT_AS_INT,
                        DeserializationFeature.ADJUST_DATES_TO_CONTEXT_TIME_ZONE);
        if (isFormer) {
            builder.disable(JsonWriteFeature.WRITE_NAN_AS_STRINGS);
        } else if (ModuleLayer.boot().findModule("java.sql").isPresent()) { // A runtime from jlink may lack it.
            builder.addModule(JdbcValues.module());
        }
        return builder.build();
    }

    /** Reports whether a type stands for the absence of a value. */
    static boolean isNothing(Type type) {
        return type.equals(Void.class) || type.equals(void.class) || type.equals(Signal.Empty.class);
    }

    static boolean takesAnything(Type type) {
        return isNothing(type) || type.equals(JsonNode.class);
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
            var blueprint = (DefaultDeserializationContext) mapper.getDeserializationContext();
            DeserializationContext readers = blueprint.createDummyInstance(mapper.getDeserializationConfig());
            requireReadable(resolved, readers, new HashSet<>());
            // Jackson tells a serializer the declared type only for a field, and JdbcValues needs it.
            ObjectWriter writer = mapper.writerFor(resolved).withAttribute(JavaType.class, resolved);
            Shape shape = usesSnapshots && !EXACT.contains(type)
                    ? Shape.of(resolved, readers, mapper.getSerializerProviderInstance())
                    : null;
            return new Binding(mapper.readerFor(resolved), writer, shape == null ? null : new Snapshots(shape, writer));
        } catch (JsonMappingException | RuntimeException e) {
            throw new EncodeException("cannot store the type " + resolved.toCanonical() + ": " + textOf(e), null);
        }
    }

    private static void requireReadable(JavaType type, DeserializationContext context, Set<JavaType> seen)
            throws JsonMappingException {
        if (type == null || type.getTypeHandler() != null || type.getValueHandler() != null || !seen.add(type)) {
            return;
        }
        requireReadable(context.findRootValueDeserializer(type), type, context, seen);
    }

    private static void requireReadable(
            JsonDeserializer<?> reader, JavaType type, DeserializationContext context, Set<JavaType> seen)
            throws JsonMappingException {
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
                ? "add jackson-module-kotlin 2.x, and call builder.mapper { it.registerKotlinModule() }"
                : "use a record, a static class with a constructor without parameters, @JsonCreator, or a deserializer in builder.mapper";
    }

    /** Returns the JSON of a value, or null if its type has no values. */
    Json encode(Object value, Type type) {
        return encode(value, type, false);
    }

    private Json encode(Object value, Type type, boolean isStepInput) {
        if (isNothing(type)) {
            return null;
        }
        Binding binding = bindings.computeIfAbsent(type, this::bind);
        if (EXACT.contains(type)) {
            return write(binding.writer, value);
        }
        Json plain = binding.snapshots == null
                ? null
                : binding.snapshots.encode(value, (text, copy) -> copies.put(type, text, copy));
        if (plain != null) {
            return plain;
        }
        Json json = write(binding.writer, value, text -> copies.get(type, text) != null);
        if (isStepInput && json.text().contains("\"stackTrace\"")) {
            return withExceptions()
                    .encode(value, type); // Jackson writes the JDK's exceptions, but loses their classes.
        }
        var losses = new Losses(type);
        String difference;
        try {
            difference = compare(value, json, type, binding, losses);
        } catch (IOException | RuntimeException | StackOverflowError e) {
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
    private String compare(Object value, Json json, Type type, Binding binding, Losses losses) throws IOException {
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
            var losses = new Losses(value.getClass());
            try {
                Binding binding = bindings.computeIfAbsent(value.getClass(), this::bind);
                Optional.ofNullable(compare(value, json, value.getClass(), binding, losses))
                        .ifPresent(losses::addDifference);
            } catch (IOException | RuntimeException | StackOverflowError e) {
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
        } catch (IOException | RuntimeException | StackOverflowError e) {
            throw new EncodeException("cannot store the value: " + textOf(e), null);
        }
    }

    /** Parses what Jackson has written, because a raw value or half of a surrogate pair would end the host. */
    private static Json validated(String text) throws IOException {
        boolean mayHaveHalfPair = !Json.isUnicode(text) || text.contains("\\u");
        try (JsonParser in = DEFAULT.mapper.getFactory().createParser(text)) {
            for (JsonToken token = in.nextToken(); token != null; token = in.nextToken()) {
                if (in.getParsingContext().getNestingDepth() > DEPTH_MAX) {
                    throw new IOException("it has more than " + DEPTH_MAX + " levels");
                }
                if (mayHaveHalfPair
                        && (token == JsonToken.VALUE_STRING || token == JsonToken.FIELD_NAME)
                        && !Json.isUnicode(in.getText())) {
                    throw new IOException("a string has half of a surrogate pair, as after a cut through an emoji");
                }
            }
            if (in.getParsingContext().getEntryCount() != 1) {
                throw new IOException("its serializer has not written exactly one value");
            }
        } catch (JsonProcessingException e) {
            throw new IOException(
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

    static String renameText(String missing, String unknown) {
        return "lacks the key \"%s\" and has the unknown key \"%s\"".formatted(missing, unknown);
    }

    private Object decode(Json json, Type type, List<String> renames) {
        if (isNothing(type)) {
            return type.equals(Signal.Empty.class) ? Signal.Empty.VALUE : null;
        }
        try {
            return read(json == null ? Json.NULL : json, bindings.computeIfAbsent(type, this::bind), renames);
        } catch (IOException | RuntimeException e) {
            throw new DecodeException("cannot read the value as " + type.getTypeName() + ": " + textOf(e), null);
        }
    }

    /** Decodes a value again, and returns how the two differ, or null. A random default of a missing field does. */
    String differenceOnRereading(Object decoded, Json json, Type type) {
        Snapshots snapshots = snapshotsOf(type);
        if (EXACT.contains(type) || takesAnything(type) || (snapshots != null && snapshots.isOf(decoded, json))) {
            return null;
        }
        Object known = json == null ? null : copies.get(type, json.text());
        return known != null && differences.between(decoded, known) == null
                ? null
                : differences.between(decoded, decode(json, type));
    }

    private Object read(Json json, Binding binding, List<String> renames) throws IOException {
        try {
            return binding.reader.readValue(json.text());
        } catch (UnrecognizedPropertyException e) {
            var skipped = new HashMap<String, Set<BeanDeserializerBase>>(); // By each key, the classes that lack it.
            var skipper = new DeserializationProblemHandler() {
                @Override
                public boolean handleUnknownProperty(
                        DeserializationContext context,
                        JsonParser in,
                        JsonDeserializer<?> reader,
                        Object bean,
                        String key)
                        throws IOException {
                    var owners = skipped.computeIfAbsent(key, any -> new HashSet<>());
                    if (reader instanceof BeanDeserializerBase owner) {
                        owners.add(owner);
                    }
                    in.skipChildren();
                    return true;
                }
            };
            Object value = binding.reader.withHandler(skipper).readValue(json.text());
            String rewritten =
                    withAllKeys.writerFor(binding.reader.getValueType()).writeValueAsString(value);
            findRenames(mapper.readTree(json.text()), mapper.readTree(rewritten), skipped, renames);
            return value;
        }
    }

    /** Lists the objects that both lack a field and have an unknown key, and refuses one whose field is required. */
    private static void findRenames(
            JsonNode given, JsonNode known, Map<String, Set<BeanDeserializerBase>> skipped, List<String> renames)
            throws IOException {
        for (int i = 0; given.isArray() && i < given.size(); i++) {
            findRenames(given.path(i), known.path(i), skipped, renames);
        }
        Map<Boolean, List<String>> others = given.propertyStream()
                .map(Map.Entry::getKey)
                .filter(key -> !known.has(key))
                .collect(Collectors.partitioningBy(skipped::containsKey));
        Iterator<String> aliases = others.get(false).iterator(); // Jackson has read these under other names.
        for (var field : known.properties()) {
            String key = !given.has(field.getKey()) && aliases.hasNext() ? aliases.next() : field.getKey();
            if (!given.has(key) && !others.get(true).isEmpty()) {
                String unknown = others.get(true).getFirst();
                String text = renameText(key, unknown) + "; give a renamed field a @JsonAlias";
                if (skipped.get(unknown).stream()
                        .anyMatch(owner -> isRequired(owner.findProperty(key), field.getValue()))) {
                    throw new IOException("it " + text);
                }
                renames.add(text);
            }
            findRenames(given.path(key), field.getValue(), skipped, renames);
        }
    }

    /** A primitive is required unless its class gives it a default other than zero or false. */
    private static boolean isRequired(BeanProperty field, JsonNode defaultValue) {
        return field != null && (field.isRequired() || (field.getType().isPrimitive() && defaultValue.asDouble() == 0));
    }

    private static String textOf(Throwable error) {
        if (error instanceof JsonMappingException e && !e.getPath().isEmpty()) {
            return e.getOriginalMessage() + ", in " + e.getPath().getLast();
        }
        return error instanceof JsonProcessingException e
                ? e.getOriginalMessage()
                : Objects.toString(error.getMessage(), error.toString());
    }
}
