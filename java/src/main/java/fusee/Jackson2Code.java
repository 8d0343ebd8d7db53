package fusee;

import com.fasterxml.jackson.annotation.JsonFormat;
import com.fasterxml.jackson.databind.DeserializationFeature;
import com.fasterxml.jackson.databind.JsonDeserializer;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.JsonSerializable;
import com.fasterxml.jackson.databind.JsonSerializer;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.PropertyMetadata;
import com.fasterxml.jackson.databind.PropertyName;
import com.fasterxml.jackson.databind.SerializationFeature;
import com.fasterxml.jackson.databind.SerializerProvider;
import com.fasterxml.jackson.databind.cfg.JsonNodeFeature;
import com.fasterxml.jackson.databind.cfg.MapperConfig;
import com.fasterxml.jackson.databind.deser.DefaultDeserializationContext;
import com.fasterxml.jackson.databind.deser.std.JsonNodeDeserializer;
import com.fasterxml.jackson.databind.introspect.Annotated;
import com.fasterxml.jackson.databind.introspect.AnnotatedClass;
import com.fasterxml.jackson.databind.introspect.NopAnnotationIntrospector;
import com.fasterxml.jackson.databind.json.JsonMapper;
import com.fasterxml.jackson.databind.ser.std.SerializableSerializer;
import com.fasterxml.jackson.databind.util.ClassUtil;
import java.io.IOException;
import java.io.StringWriter;
import java.lang.annotation.Annotation;
import java.util.Objects;
import tools.jackson.core.JsonGenerator;
import tools.jackson.core.JsonParser;
import tools.jackson.databind.BeanDescription;
import tools.jackson.databind.BeanProperty;
import tools.jackson.databind.DatabindContext;
import tools.jackson.databind.DeserializationConfig;
import tools.jackson.databind.DeserializationContext;
import tools.jackson.databind.EnumNamingStrategy;
import tools.jackson.databind.JavaType;
import tools.jackson.databind.KeyDeserializer;
import tools.jackson.databind.PropertyNamingStrategies;
import tools.jackson.databind.SerializationContext;
import tools.jackson.databind.ValueDeserializer;
import tools.jackson.databind.ValueSerializer;
import tools.jackson.databind.module.SimpleDeserializers;
import tools.jackson.databind.module.SimpleModule;
import tools.jackson.databind.type.TypeFactory;
import tools.jackson.databind.util.Converter;

/**
 * Lets Jackson 3 call the serializers, deserializers, converters and naming strategies that were written for Jackson 2. The
 * two exchange JSON as text. Such code may ask its mapper for a nested value, and the request then goes back to Jackson 3.
 */
@SuppressWarnings("unchecked") // An annotation does not say which type its code takes.
final class Jackson2Code {
    /** The context of Jackson 3 that has called the code. */
    private static final ScopedValue<DatabindContext> CALLER = ScopedValue.newInstance();

    /** Its features are those of {@link Mappers#forValues} that Jackson's own serializers consult. */
    private static final ObjectMapper MAPPER = JsonMapper.builder()
            .annotationIntrospector(new NestedValues())
            .disable(JsonNodeFeature.STRIP_TRAILING_BIGDECIMAL_ZEROES)
            .enable(JsonNodeFeature.USE_BIG_DECIMAL_FOR_FLOATS)
            .enable(SerializationFeature.WRITE_DATES_WITH_ZONE_ID)
            .disable(SerializationFeature.WRITE_DATES_AS_TIMESTAMPS)
            .disable(
                    DeserializationFeature.ADJUST_DATES_TO_CONTEXT_TIME_ZONE,
                    DeserializationFeature.ACCEPT_FLOAT_AS_INT)
            .enable(DeserializationFeature.FAIL_ON_NULL_FOR_PRIMITIVES)
            .build();

    private Jackson2Code() {}

    /** Returns a module for the trees of Jackson 2, and for the classes that write themselves as those do. */
    static SimpleModule trees() {
        var module = new SimpleModule("fusee-jackson-2");
        module.addSerializer(JsonSerializable.class, new Writer(SerializableSerializer.instance, false));
        module.setDeserializers(new SimpleDeserializers() {
            @Override
            public ValueDeserializer<?> findBeanDeserializer(
                    JavaType type, DeserializationConfig config, BeanDescription.Supplier bean) {
                return type.isTypeOrSubTypeOf(JsonNode.class)
                        ? new Reader(JsonNodeDeserializer.getDeserializer(type.getRawClass()))
                        : null;
            }
        });
        return module;
    }

    /** Returns the counterpart of the class that an annotation names, or null for the annotation's default. */
    static Object adapt(Class<?> code) {
        if (code.getName().startsWith("com.fasterxml.") && code.getSimpleName().equals("None")) {
            return null;
        }
        return switch (ClassUtil.createInstance(code, true)) {
            case JsonSerializer<?> writer -> new Writer(writer, false);
            case JsonDeserializer<?> reader -> new Reader(reader);
            case com.fasterxml.jackson.databind.KeyDeserializer reader ->
                new KeyDeserializer() {
                    @Override
                    public Object deserializeKey(String key, DeserializationContext context) {
                        return call(context, () -> reader.deserializeKey(key, newContext(null)));
                    }
                };
            case com.fasterxml.jackson.databind.util.Converter<?, ?> converter ->
                new Conversion((com.fasterxml.jackson.databind.util.Converter<Object, Object>) converter);
            case com.fasterxml.jackson.databind.PropertyNamingStrategy naming ->
                new PropertyNamingStrategies.NamingBase() {
                    @Override
                    public String translate(String name) {
                        return naming.nameForField(MAPPER.getSerializationConfig(), null, name);
                    }
                };
            case com.fasterxml.jackson.databind.EnumNamingStrategy naming ->
                (EnumNamingStrategy) (_, _, name) -> naming.convertEnumToExternalName(name);
            default -> throw new IllegalArgumentException(code.getName() + " is no code for Jackson 2");
        };
    }

    /** Lets a serializer from {@link #adapt} write the keys of a map, and returns anything else as it is. */
    static Object forKeys(Object writer) {
        return writer instanceof Writer adapted ? new Writer(adapted.code, true) : writer;
    }

    private static <T> T call(DatabindContext caller, ScopedValue.CallableOp<T, IOException> code) {
        try {
            return ScopedValue.where(CALLER, caller).call(code);
        } catch (com.fasterxml.jackson.core.JacksonException e) {
            throw new IllegalArgumentException(e.getOriginalMessage(), e);
        } catch (IOException e) {
            throw new IllegalArgumentException(e.getMessage(), e);
        }
    }

    private static DefaultDeserializationContext newContext(com.fasterxml.jackson.core.JsonParser in) {
        return ((DefaultDeserializationContext) MAPPER.getDeserializationContext())
                .createInstance(MAPPER.getDeserializationConfig(), in, null);
    }

    private static JavaType toJackson3(com.fasterxml.jackson.databind.JavaType type, TypeFactory types) {
        JavaType[] arguments = type.getBindings().getTypeParameters().stream()
                .map(argument -> toJackson3(argument, types))
                .toArray(JavaType[]::new);
        return type.isArrayType() || arguments.length == 0
                ? types.constructType(type.getRawClass())
                : types.constructParametricType(type.getRawClass(), arguments);
    }

    private static com.fasterxml.jackson.databind.JavaType toJackson2(JavaType type) {
        var arguments = type.getBindings().getTypeParameters().stream()
                .map(Jackson2Code::toJackson2)
                .toArray(com.fasterxml.jackson.databind.JavaType[]::new);
        return type.isArrayType() || arguments.length == 0
                ? MAPPER.constructType(type.getRawClass())
                : MAPPER.getTypeFactory().constructParametricType(type.getRawClass(), arguments);
    }

    /** Describes a field to code that depends on its type, its format or its other annotations. */
    private static com.fasterxml.jackson.databind.BeanProperty toJackson2(BeanProperty field, DatabindContext caller) {
        if (field == null) {
            return null;
        }
        return new com.fasterxml.jackson.databind.BeanProperty.Std(
                PropertyName.construct(field.getName()),
                toJackson2(field.getType()),
                null,
                null,
                PropertyMetadata.STD_REQUIRED_OR_OPTIONAL) {
            @Override
            public <A extends Annotation> A getAnnotation(Class<A> kind) {
                return field.getAnnotation(kind);
            }

            @Override
            public <A extends Annotation> A getContextAnnotation(Class<A> kind) {
                return field.getContextAnnotation(kind);
            }

            @Override
            public JsonFormat.Value findPropertyFormat(MapperConfig<?> config, Class<?> type) {
                return field.findPropertyFormat(caller.getConfig(), type);
            }
        };
    }

    private static final class Writer extends ValueSerializer<Object> {
        private final JsonSerializer<Object> code;
        private final boolean writesKeys;

        Writer(JsonSerializer<?> code, boolean writesKeys) {
            this.code = (JsonSerializer<Object>) code;
            this.writesKeys = writesKeys;
        }

        @Override
        public ValueSerializer<?> createContextual(SerializationContext context, BeanProperty field) {
            SerializerProvider provider = MAPPER.getSerializerProviderInstance();
            return new Writer(
                    call(context, () -> provider.handlePrimaryContextualization(code, toJackson2(field, context))),
                    writesKeys);
        }

        @Override
        public boolean isEmpty(SerializationContext context, Object value) {
            return code.isEmpty(MAPPER.getSerializerProviderInstance(), value);
        }

        @Override
        public void serialize(Object value, JsonGenerator out, SerializationContext context) {
            String text = call(context, () -> textOf(value));
            if (writesKeys) {
                out.writeName(new Json(text).members().keySet().iterator().next());
            } else {
                out.writeRawValue(text);
            }
        }

        /** Returns the JSON of a value, or that of an object that has it as its only key. */
        private String textOf(Object value) throws IOException {
            var text = new StringWriter();
            try (var own = MAPPER.createGenerator(text)) {
                if (writesKeys) {
                    own.writeStartObject();
                }
                code.serialize(value, own, MAPPER.getSerializerProviderInstance());
                if (writesKeys) {
                    own.writeNull();
                    own.writeEndObject();
                }
            }
            return text.toString();
        }
    }

    private static final class Reader extends ValueDeserializer<Object> {
        private final JsonDeserializer<?> code;

        Reader(JsonDeserializer<?> code) {
            this.code = code;
        }

        @Override
        public ValueDeserializer<?> createContextual(DeserializationContext context, BeanProperty field) {
            var type = toJackson2(Objects.requireNonNullElseGet(context.getContextualType(), TypeFactory::unknownType));
            return new Reader(call(
                    context,
                    () -> newContext(null).handlePrimaryContextualization(code, toJackson2(field, context), type)));
        }

        @Override
        public Object deserialize(JsonParser in, DeserializationContext context) {
            String text = Json.copyOf(in).text();
            return call(context, () -> {
                try (var own = MAPPER.createParser(text)) {
                    own.nextToken();
                    return code.deserialize(own, newContext(own));
                }
            });
        }

        @Override
        public Object getNullValue(DeserializationContext context) {
            return call(context, () -> code.getNullValue(newContext(null)));
        }

        @Override
        public Object getAbsentValue(DeserializationContext context) {
            return call(context, () -> code.getAbsentValue(newContext(null)));
        }
    }

    private record Conversion(com.fasterxml.jackson.databind.util.Converter<Object, Object> code)
            implements Converter<Object, Object> {
        @Override
        public Object convert(DeserializationContext context, Object value) {
            return code.convert(value);
        }

        @Override
        public Object convert(SerializationContext context, Object value) {
            return code.convert(value);
        }

        @Override
        public JavaType getInputType(TypeFactory types) {
            return toJackson3(code.getInputType(MAPPER.getTypeFactory()), types);
        }

        @Override
        public JavaType getOutputType(TypeFactory types) {
            return toJackson3(code.getOutputType(MAPPER.getTypeFactory()), types);
        }
    }

    /** Has Jackson 3 write and read every nested value but a tree, so that the SDK's rules apply there too. */
    private static final class NestedValues extends NopAnnotationIntrospector {
        /** Jackson 2 gives no type to an array or to its simplest scalars, and handles those itself. */
        private static boolean isForJackson3(Annotated owner) {
            return owner instanceof AnnotatedClass
                    && owner.getType() != null
                    && !owner.getType().isContainerType()
                    && !owner.getType().isTypeOrSubTypeOf(JsonSerializable.class);
        }

        @Override
        public Object findSerializer(Annotated owner) {
            if (!isForJackson3(owner)) {
                return null;
            }
            return new JsonSerializer<>() {
                @Override
                public void serialize(
                        Object value, com.fasterxml.jackson.core.JsonGenerator own, SerializerProvider provider)
                        throws IOException {
                    var context = (SerializationContext) CALLER.get();
                    var text = new StringWriter();
                    try (JsonGenerator out = context.createGenerator(text)) {
                        context.writeValue(out, value);
                    }
                    own.writeRawValue(text.toString());
                }
            };
        }

        @Override
        public Object findDeserializer(Annotated owner) {
            if (!isForJackson3(owner)) {
                return null;
            }
            return new JsonDeserializer<>() {
                @Override
                public Object deserialize(
                        com.fasterxml.jackson.core.JsonParser own,
                        com.fasterxml.jackson.databind.DeserializationContext ownContext)
                        throws IOException {
                    var context = (DeserializationContext) CALLER.get();
                    try (JsonParser in =
                            context.createParser(ownContext.readTree(own).toString())) {
                        in.nextToken();
                        return context.readValue(in, toJackson3(owner.getType(), context.getTypeFactory()));
                    }
                }
            };
        }
    }
}
