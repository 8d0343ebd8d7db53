package fusee;

import java.lang.annotation.Annotation;
import java.util.stream.Stream;
import tools.jackson.databind.annotation.JsonSerialize;
import tools.jackson.databind.cfg.MapperConfig;
import tools.jackson.databind.introspect.Annotated;
import tools.jackson.databind.introspect.AnnotatedMember;
import tools.jackson.databind.introspect.JacksonAnnotationIntrospector;

/** Finds the annotations that apply to the application's classes. */
class Annotations extends JacksonAnnotationIntrospector {
    /** Whether a class has an annotation that only Jackson 3 has, so that its JSON may depend on the run's level. */
    volatile boolean hasMetJackson3;

    private final boolean appliesJackson3;

    Annotations(boolean appliesJackson3) {
        this.appliesJackson3 = appliesJackson3;
    }

    static Annotations of(boolean appliesJackson3) {
        return Jackson2.IS_PRESENT ? Jackson2Annotations.create(appliesJackson3) : new Annotations(appliesJackson3);
    }

    /** Reports whether an annotation is not among those that Jackson 2 and 3 share. */
    static boolean isOfJackson3(Class<? extends Annotation> kind) {
        return kind.getPackageName().equals(JsonSerialize.class.getPackageName());
    }

    @Override
    protected <A extends Annotation> A _findAnnotation(Annotated owner, Class<A> kind) {
        A found = owner.getAnnotation(kind);
        if (found == null || !isOfJackson3(kind)) {
            return found;
        }
        hasMetJackson3 = true;
        return appliesJackson3 ? found : null;
    }

    @Override
    protected boolean _hasOneOf(Annotated owner, Class<? extends Annotation>[] kinds) {
        return Stream.of(kinds).anyMatch(kind -> _findAnnotation(owner, kind) != null);
    }

    /** The copy computes Kotlin's "by lazy" again. */
    @Override
    public boolean hasIgnoreMarker(MapperConfig<?> config, AnnotatedMember member) {
        return super.hasIgnoreMarker(config, member)
                || (member.getName().endsWith("$delegate")
                        && member.getRawType().getName().equals("kotlin.Lazy"));
    }
}
