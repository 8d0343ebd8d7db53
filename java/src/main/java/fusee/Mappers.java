package fusee;

import com.fasterxml.jackson.annotation.JsonAutoDetect.Visibility;
import com.fasterxml.jackson.annotation.JsonFormat;
import java.io.File;
import java.math.BigDecimal;
import java.nio.file.Path;
import java.time.Duration;
import java.time.Month;
import java.time.Year;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Locale;
import java.util.Set;
import java.util.stream.Stream;
import tools.jackson.core.JsonGenerator;
import tools.jackson.core.JsonParser;
import tools.jackson.core.StreamReadFeature;
import tools.jackson.core.json.JsonFactory;
import tools.jackson.core.json.JsonFactoryBuilder;
import tools.jackson.core.json.JsonWriteFeature;
import tools.jackson.core.util.JsonRecyclerPools;
import tools.jackson.databind.DeserializationContext;
import tools.jackson.databind.DeserializationFeature;
import tools.jackson.databind.MapperFeature;
import tools.jackson.databind.SerializationContext;
import tools.jackson.databind.SerializationFeature;
import tools.jackson.databind.ValueDeserializer;
import tools.jackson.databind.ValueSerializer;
import tools.jackson.databind.cfg.CoercionAction;
import tools.jackson.databind.cfg.CoercionInputShape;
import tools.jackson.databind.cfg.DateTimeFeature;
import tools.jackson.databind.cfg.EnumFeature;
import tools.jackson.databind.cfg.JsonNodeFeature;
import tools.jackson.databind.json.JsonMapper;
import tools.jackson.databind.jsontype.BasicPolymorphicTypeValidator;
import tools.jackson.databind.module.SimpleModule;
import tools.jackson.databind.ser.std.ToStringSerializer;
import tools.jackson.databind.type.LogicalType;
import tools.jackson.databind.util.StdDateFormat;

/** Configures Jackson. Journals keep their values for ever, so the JSON is that of Jackson 2, whatever the defaults are. */
final class Mappers {
    private Mappers() {}

    /** By default, Jackson would allocate its buffers anew for the thread of each task. */
    static JsonFactoryBuilder newFactory() {
        return JsonFactory.builderWithJackson2Defaults().recyclerPool(JsonRecyclerPools.newBoundedPool(16));
    }

    /** Begins a mapper with what the protocol and the values have in common. */
    static JsonMapper.Builder newBuilder(JsonFactory factory) {
        return JsonMapper.builder(factory)
                .configureForJackson2()
                .changeDefaultVisibility(
                        it -> it.withCreatorVisibility(Visibility.ANY).withScalarConstructorVisibility(Visibility.ANY))
                .defaultDateFormat(StdDateFormat.instance.withZeroOffsetAsZ(false))
                .disable(DateTimeFeature.WRITE_DATES_AS_TIMESTAMPS);
    }

    /** Begins the mapper of the application's values. */
    static JsonMapper.Builder forValues(Codec.Rules rules, Annotations annotations) {
        JsonMapper.Builder builder = newBuilder(newFactory().build())
                .enable(StreamReadFeature.USE_FAST_DOUBLE_PARSER)
                .configure(JsonWriteFeature.WRITE_NAN_AS_STRINGS, rules.storesSameData())
                .annotationIntrospector(annotations)
                .accessorNaming(new AccessorNames())
                // Only a class's own @JsonTypeInfo asks for the names of classes, and it may do so for an Object.
                .polymorphicTypeValidator(BasicPolymorphicTypeValidator.builder()
                        .allowIfBaseType(Object.class)
                        .build())
                .addModule(new SimpleModule("fusee")
                        .addSerializer(Duration.class, new DurationWriter())
                        .addSerializer(Path.class, ToStringSerializer.instance)
                        .addSerializer(File.class, ToStringSerializer.instance)
                        .addSerializer(Locale.class, ToStringSerializer.instance)
                        .addKeySerializer(Locale.class, new LocaleKeyWriter())
                        .addSerializer(Month.class, ToStringSerializer.instance)
                        .addDeserializer(Month.class, new MonthReader())
                        .setDeserializerModifier(new Guesses(rules.refusesGuesses()))
                        // A HashSet of enums has another order in each process.
                        .addAbstractTypeMapping(Set.class, LinkedHashSet.class))
                .changeDefaultVisibility(it -> it.withFieldVisibility(Visibility.ANY)
                        .withSetterVisibility(Visibility.NONE)
                        .withGetterVisibility(Visibility.NONE)
                        .withIsGetterVisibility(Visibility.NONE))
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
                .enable(DateTimeFeature.WRITE_DATES_WITH_ZONE_ID)
                .disable(DateTimeFeature.ADJUST_DATES_TO_CONTEXT_TIME_ZONE)
                .disable(MapperFeature.ALLOW_VOID_VALUED_PROPERTIES, MapperFeature.FIX_FIELD_NAME_UPPER_CASE_PREFIX)
                .disable(SerializationFeature.FAIL_ON_EMPTY_BEANS)
                .enable(DeserializationFeature.FAIL_ON_NULL_FOR_PRIMITIVES)
                .disable(DeserializationFeature.ACCEPT_FLOAT_AS_INT)
                .enable(EnumFeature.FAIL_ON_NUMBERS_FOR_ENUMS);
        for (Class<?> type : List.of(BigDecimal.class, Year.class)) {
            builder.withConfigOverride(type, it -> it.setFormat(JsonFormat.Value.forShape(JsonFormat.Shape.STRING)));
        }
        Stream.of(MapperFeature.values()) // Jackson 3.1 lacks this feature.
                .filter(feature -> feature.name().equals("EXTERNAL_TYPE_ID_ALWAYS_VISIBLE"))
                .forEach(builder::enable);
        if (Jackson2.IS_PRESENT) {
            builder.addModule(Jackson2Code.trees());
        }
        if (ModuleLayer.boot().findModule("java.sql").isPresent()) { // A runtime from jlink may lack it.
            builder.addModule(JdbcValues.module(rules.storesSameData()));
        }
        return builder;
    }

    private static final class DurationWriter extends ValueSerializer<Duration> {
        @Override
        public void serialize(Duration value, JsonGenerator out, SerializationContext context) {
            out.writeString((value.isNegative() ? "-" : "") + value.abs()); // Only Java reads PT-1S.
        }
    }

    private static final class LocaleKeyWriter extends ValueSerializer<Locale> {
        @Override
        public void serialize(Locale key, JsonGenerator out, SerializationContext context) {
            out.writeName(key.toString());
        }
    }

    /** Jackson would also take a number, and read 3 as April. */
    private static final class MonthReader extends ValueDeserializer<Month> {
        @Override
        public Month deserialize(JsonParser in, DeserializationContext context) {
            return Month.valueOf(in.getString());
        }
    }
}
