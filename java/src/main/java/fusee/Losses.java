package fusee;

import com.fasterxml.jackson.annotation.JsonValue;
import java.lang.annotation.Annotation;
import java.lang.reflect.Field;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.lang.reflect.Proxy;
import java.lang.reflect.Type;
import java.util.IdentityHashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Set;
import java.util.stream.Stream;

/** The state of one comparison: the losses that do not stop a value from being stored, for {@code lossy-value}. */
final class Losses {
    private static final String LOSSY_VALUE = "lossy-value";
    private static final String LOST_CLASS = "lost-class";
    private static final int LOSSES_MAX = 10;

    /** A row of JDBC has the classes of its driver under Object, and Kotlin's own are like those of the JDK. */
    private static final List<String> PLATFORM_PACKAGES = List.of(
            "kotlin.", "org.postgresql.", "com.mysql.", "org.mariadb.", "org.h2.", "oracle.sql.", "microsoft.sql.");

    /** The objects whose fields are compared, each with its copy. */
    final IdentityHashMap<Object, Object> seen = new IdentityHashMap<>();

    /** The innermost field that is being compared. It is null at the top of the value. */
    Field field;

    private final Type type;
    private final boolean includesJdk;
    private Set<Loss> found = Set.of();

    Losses(Type type, boolean includesJdk) {
        this.type = type;
        this.includesJdk = includesJdk;
    }

    /** The code of a diagnostic, and a text that has none of the data. */
    record Loss(String code, String text) {}

    Set<Loss> found() {
        return found;
    }

    /** Notes that the copy has the data of a value, but another class. */
    void addClass(Object value, Object copy) {
        Class<?> lost = value instanceof Enum<?> constant ? constant.getDeclaringClass() : value.getClass();
        if (isOfUser(lost) && !onlyInitializes(lost, copy)) {
            boolean isUndeclared = copy != null && copy.getClass().getName().startsWith("java.");
            add(
                    isUndeclared ? LOST_CLASS : LOSSY_VALUE,
                    "a " + lost.getName() + " would come back as "
                            + (copy == null ? "null" : "a " + copy.getClass().getName())
                            + "; declare its exact class, or give the declared type @JsonTypeInfo and @JsonSubTypes");
        }
    }

    /** Notes that a scalar of the JDK comes back as another number or as a text, which no longer equals it. */
    void addScalar(Object value, Object copy) {
        if (includesJdk) {
            add(LOSSY_VALUE, changeOf(value, copy) + "; declare its class, as in a record");
        }
    }

    /** Notes that an exception comes back as its declared superclass, or under Object as a map. */
    void addException(Object value, Object copy) {
        if (copy instanceof Throwable) {
            add(LOSSY_VALUE, changeOf(value, copy) + "; throw it, or store its data in a record");
        } else {
            add(LOST_CLASS, changeOf(value, copy) + "; declare an exception class, or store its data in a record");
        }
    }

    /** Notes that the copy of a sorted collection does not sort. It misleads if its present items behave differently. */
    void addOrder(Object value, Object copy, boolean misleads) {
        if (includesJdk) {
            add(
                    misleads ? LOSSY_VALUE : LOST_CLASS,
                    changeOf(value, copy) + " that lacks its ordering; declare a naturally sorted one as its own class,"
                            + " and copy any other into a List or a LinkedHashMap");
        }
    }

    private static String changeOf(Object value, Object copy) {
        return "a " + value.getClass().getTypeName() + " would come back as a "
                + copy.getClass().getName();
    }

    /** Notes that the copy lacks the value of a field. */
    void addField(Field lost, String remedy) {
        if (isOfUser(lost.getDeclaringClass())) {
            add(
                    LOSSY_VALUE,
                    "the field " + nameOf(lost) + " would be lost; " + remedy + ", or mark the field @JsonIgnore");
        }
    }

    /** Notes a difference that would refuse a value with a declared type. */
    void addDifference(String difference) {
        add(LOSSY_VALUE, "the value" + difference.replaceAll("\\[\\d+]", "[]"));
    }

    private void add(String code, String loss) {
        if (found.size() < LOSSES_MAX && (field == null || !hasOwnEncoding(field))) {
            found = new LinkedHashSet<>(found);
            found.add(new Loss(
                    code, "in " + (field == null ? "a stored " + type.getTypeName() : nameOf(field)) + ", " + loss));
        }
    }

    private static String nameOf(Field field) {
        return field.getDeclaringClass().getName() + "." + field.getName();
    }

    private static boolean hasOwnEncoding(Field field) {
        return field.isAnnotationPresent(JsonValue.class)
                || Stream.of(field.getAnnotations()).anyMatch(Losses::namesCode);
    }

    /** Reports whether an annotation of Jackson 2 or 3 names a serializer or a deserializer. */
    private static boolean namesCode(Annotation annotation) {
        Class<?> kind = annotation.annotationType();
        if (!kind.getName().matches(".*\\.jackson\\.databind\\.annotation\\.Json(Des|S)erialize")) {
            return false;
        }
        try {
            for (Method element : List.of(kind.getMethod("using"), kind.getMethod("contentUsing"))) {
                if (!element.invoke(annotation).equals(element.getDefaultValue())) {
                    return true;
                }
            }
            return false;
        } catch (ReflectiveOperationException e) {
            throw new IllegalStateException(e);
        }
    }

    /** Reports whether a class is neither a platform's nor generated, as the proxies of Spring and Hibernate are. */
    private static boolean isOfUser(Class<?> type) {
        String name = type.getName();
        return !Differences.isOfJdk(type)
                && !type.isArray()
                && !type.isSynthetic()
                && !Proxy.isProxyClass(type)
                && Stream.of("$$", "$HibernateProxy", "$ByteBuddy$", "$MockitoMock$")
                        .noneMatch(name::contains)
                && PLATFORM_PACKAGES.stream().noneMatch(name::startsWith);
    }

    /** Reports whether a subclass has no name and no behaviour, as in {@code new Order() {{ cents = 5; }}}. */
    private static boolean onlyInitializes(Class<?> type, Object copy) {
        return type.isAnonymousClass()
                && copy != null
                && type.getSuperclass() == copy.getClass()
                && Stream.of(type.getDeclaredMethods()).allMatch(method -> Modifier.isPrivate(method.getModifiers()));
    }
}
