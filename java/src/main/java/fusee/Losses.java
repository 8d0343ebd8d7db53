package fusee;

import com.fasterxml.jackson.annotation.JsonValue;
import com.fasterxml.jackson.databind.JsonDeserializer;
import com.fasterxml.jackson.databind.JsonSerializer;
import com.fasterxml.jackson.databind.annotation.JsonDeserialize;
import com.fasterxml.jackson.databind.annotation.JsonSerialize;
import java.lang.reflect.Field;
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
    private static final int LOSSES_MAX = 10;

    /** A row of JDBC has the classes of its driver under Object, and Kotlin's own are like those of the JDK. */
    private static final List<String> PLATFORM_PACKAGES = List.of(
            "kotlin.", "org.postgresql.", "com.mysql.", "org.mariadb.", "org.h2.", "oracle.sql.", "microsoft.sql.");

    /** The objects whose fields are compared, each with its copy. */
    final IdentityHashMap<Object, Object> seen = new IdentityHashMap<>();

    /** The innermost field that is being compared. It is null at the top of the value. */
    Field field;

    private final Type type;
    private Set<Loss> found = Set.of();

    Losses(Type type) {
        this.type = type;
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
                    isUndeclared ? "lost-class" : LOSSY_VALUE,
                    "a " + lost.getName() + " would come back as "
                            + (copy == null ? "null" : "a " + copy.getClass().getName())
                            + "; declare its exact class, or give the declared type @JsonTypeInfo and @JsonSubTypes");
        }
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
        JsonSerialize writer = field.getAnnotation(JsonSerialize.class);
        JsonDeserialize reader = field.getAnnotation(JsonDeserialize.class);
        return field.isAnnotationPresent(JsonValue.class)
                || (writer != null
                        && (writer.using() != JsonSerializer.None.class
                                || writer.contentUsing() != JsonSerializer.None.class))
                || (reader != null
                        && (reader.using() != JsonDeserializer.None.class
                                || reader.contentUsing() != JsonDeserializer.None.class));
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
