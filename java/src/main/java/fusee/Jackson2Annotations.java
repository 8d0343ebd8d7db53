package fusee;

import com.fasterxml.jackson.annotation.JsonInclude;
import com.fasterxml.jackson.databind.annotation.EnumNaming;
import com.fasterxml.jackson.databind.annotation.JsonAppend;
import com.fasterxml.jackson.databind.annotation.JsonDeserialize;
import com.fasterxml.jackson.databind.annotation.JsonNaming;
import com.fasterxml.jackson.databind.annotation.JsonPOJOBuilder;
import com.fasterxml.jackson.databind.annotation.JsonSerialize;
import com.fasterxml.jackson.databind.annotation.JsonTypeIdResolver;
import com.fasterxml.jackson.databind.annotation.JsonTypeResolver;
import com.fasterxml.jackson.databind.annotation.JsonValueInstantiator;
import java.lang.annotation.Annotation;
import java.lang.reflect.Method;
import java.lang.reflect.Proxy;
import java.util.List;
import java.util.Set;
import java.util.function.Function;
import tools.jackson.databind.cfg.MapperConfig;
import tools.jackson.databind.introspect.Annotated;
import tools.jackson.databind.introspect.AnnotatedClass;
import tools.jackson.databind.introspect.AnnotatedMember;

/** Applies the annotations of Jackson 2's databind wherever a class lacks their counterpart of Jackson 3. */
final class Jackson2Annotations extends Annotations {
    private static final List<Class<? extends Annotation>> TRANSLATED =
            List.of(JsonSerialize.class, JsonDeserialize.class, JsonPOJOBuilder.class);

    /** The classes that these name take part in the inner workings of a mapper of Jackson 2. */
    private static final List<Class<? extends Annotation>> REFUSED =
            List.of(JsonAppend.class, JsonTypeIdResolver.class, JsonTypeResolver.class, JsonValueInstantiator.class);

    /** The elements that mean the same in both versions. The others name code, which {@link Jackson2Code} calls. */
    private static final Set<String> SHARED =
            Set.of("as", "keyAs", "contentAs", "builder", "buildMethodName", "withPrefix");

    private Jackson2Annotations(boolean appliesJackson3) {
        super(appliesJackson3);
    }

    /** With the base class as its result, the verifier of the caller does not load this class. */
    static Annotations create(boolean appliesJackson3) {
        return new Jackson2Annotations(appliesJackson3);
    }

    @Override
    protected <A extends Annotation> A _findAnnotation(Annotated owner, Class<A> kind) {
        A own = super._findAnnotation(owner, kind);
        if (own != null || !isOfJackson3(kind)) {
            return own;
        }
        if (counterpart(owner, kind, REFUSED) != null) {
            if (owner.hasAnnotation(kind)) { // A run below level 9 needs the replacement too.
                return owner.getAnnotation(kind);
            }
            throw new IllegalArgumentException("Jackson 3 cannot apply the @%s of Jackson 2 on %s; add %s beside it"
                    .formatted(kind.getSimpleName(), owner.getName(), kind.getName()));
        }
        Annotation given = counterpart(owner, kind, TRANSLATED);
        return given == null
                ? null
                : kind.cast(Proxy.newProxyInstance(
                        kind.getClassLoader(), new Class<?>[] {kind}, (_, element, _) -> valueOf(element, given)));
    }

    private static Annotation counterpart(Annotated owner, Class<?> kind, List<Class<? extends Annotation>> kinds) {
        for (Class<? extends Annotation> one : kinds) {
            if (one.getSimpleName().equals(kind.getSimpleName())) {
                return owner.getAnnotation(one);
            }
        }
        return null;
    }

    private static Object valueOf(Method element, Annotation given) throws ReflectiveOperationException {
        if (given instanceof JsonSerialize writing && element.getName().equals("typing")) {
            return tools.jackson.databind.annotation.JsonSerialize.Typing.valueOf(
                    writing.typing().name());
        }
        return SHARED.contains(element.getName())
                ? given.annotationType().getMethod(element.getName()).invoke(given)
                : element.getDefaultValue();
    }

    /** Returns what Jackson 3 has found, or else the code that an annotation of Jackson 2 names. */
    private static <A extends Annotation> Object orCode(
            Object found, Annotated owner, Class<A> kind, Function<A, Class<?>> element) {
        A given = owner.getAnnotation(kind);
        return found != null || given == null ? found : Jackson2Code.adapt(element.apply(given));
    }

    @Override
    public Object findSerializer(MapperConfig<?> config, Annotated owner) {
        return orCode(super.findSerializer(config, owner), owner, JsonSerialize.class, JsonSerialize::using);
    }

    @Override
    public Object findContentSerializer(MapperConfig<?> config, Annotated owner) {
        Object found = super.findContentSerializer(config, owner);
        return orCode(found, owner, JsonSerialize.class, JsonSerialize::contentUsing);
    }

    @Override
    public Object findKeySerializer(MapperConfig<?> config, Annotated owner) {
        Object found = super.findKeySerializer(config, owner);
        return Jackson2Code.forKeys(orCode(found, owner, JsonSerialize.class, JsonSerialize::keyUsing));
    }

    @Override
    public Object findNullSerializer(MapperConfig<?> config, Annotated owner) {
        return orCode(super.findNullSerializer(config, owner), owner, JsonSerialize.class, JsonSerialize::nullsUsing);
    }

    @Override
    public Object findSerializationConverter(MapperConfig<?> config, Annotated owner) {
        Object found = super.findSerializationConverter(config, owner);
        return orCode(found, owner, JsonSerialize.class, JsonSerialize::converter);
    }

    @Override
    public Object findSerializationContentConverter(MapperConfig<?> config, AnnotatedMember owner) {
        Object found = super.findSerializationContentConverter(config, owner);
        return orCode(found, owner, JsonSerialize.class, JsonSerialize::contentConverter);
    }

    @Override
    public Object findDeserializer(MapperConfig<?> config, Annotated owner) {
        return orCode(super.findDeserializer(config, owner), owner, JsonDeserialize.class, JsonDeserialize::using);
    }

    @Override
    public Object findContentDeserializer(MapperConfig<?> config, Annotated owner) {
        Object found = super.findContentDeserializer(config, owner);
        return orCode(found, owner, JsonDeserialize.class, JsonDeserialize::contentUsing);
    }

    @Override
    public Object findKeyDeserializer(MapperConfig<?> config, Annotated owner) {
        Object found = super.findKeyDeserializer(config, owner);
        return orCode(found, owner, JsonDeserialize.class, JsonDeserialize::keyUsing);
    }

    @Override
    public Object findDeserializationConverter(MapperConfig<?> config, Annotated owner) {
        Object found = super.findDeserializationConverter(config, owner);
        return orCode(found, owner, JsonDeserialize.class, JsonDeserialize::converter);
    }

    @Override
    public Object findDeserializationContentConverter(MapperConfig<?> config, AnnotatedMember owner) {
        Object found = super.findDeserializationContentConverter(config, owner);
        return orCode(found, owner, JsonDeserialize.class, JsonDeserialize::contentConverter);
    }

    @Override
    public Object findNamingStrategy(MapperConfig<?> config, AnnotatedClass owner) {
        return orCode(super.findNamingStrategy(config, owner), owner, JsonNaming.class, JsonNaming::value);
    }

    @Override
    public Object findEnumNamingStrategy(MapperConfig<?> config, AnnotatedClass owner) {
        return orCode(super.findEnumNamingStrategy(config, owner), owner, EnumNaming.class, EnumNaming::value);
    }

    @Override
    @SuppressWarnings("deprecation") // Jackson 2 still applies this element.
    public JsonInclude.Value findPropertyInclusion(MapperConfig<?> config, Annotated owner) {
        JsonInclude.Value found = super.findPropertyInclusion(config, owner);
        JsonSerialize given = owner.getAnnotation(JsonSerialize.class);
        return given == null
                        || given.include() == JsonSerialize.Inclusion.DEFAULT_INCLUSION
                        || found.getValueInclusion() != JsonInclude.Include.USE_DEFAULTS
                ? found
                : found.withValueInclusion(
                        JsonInclude.Include.valueOf(given.include().name()));
    }
}
