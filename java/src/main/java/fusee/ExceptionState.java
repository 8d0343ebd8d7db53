package fusee;

import fusee.errors.ConfigException;
import fusee.errors.DecodeException;
import fusee.errors.EncodeException;
import fusee.errors.PayloadException;
import fusee.errors.PayloadTooLargeException;
import java.lang.invoke.MethodHandles;
import java.lang.invoke.MethodType;
import java.lang.reflect.Constructor;
import java.lang.reflect.Field;
import java.util.Arrays;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.function.Consumer;
import java.util.stream.Stream;

/** Writes the fields of an exception as JSON, and makes a copy from them without running the class's constructors. */
final class ExceptionState {
    private static final String BASE_MESSAGE = "$message";
    private static final Json CAUSE = new Json("\"$cause\"");
    private static final int FIELD_LENGTH_MAX = 16 << 10;

    /** The exceptions whose fields this thread is writing, the outermost first. */
    private static final ScopedValue<List<Throwable>> ENCLOSING = ScopedValue.newInstance();

    private static final int NESTING_MAX = 8;

    /** The JDK keeps its fields private. For these classes, the getters give the arguments of a public constructor. */
    private static final Map<String, List<String>> GETTERS = Map.of(
            "java.sql.SQLException", List.of("getMessage", "getSQLState", "getErrorCode"),
            "java.nio.file.FileSystemException", List.of("getFile", "getOtherFile", "getReason"),
            "java.nio.file.InvalidPathException", List.of("getInput", "getReason", "getIndex"),
            "java.net.URISyntaxException", List.of("getInput", "getReason", "getIndex"),
            "java.text.ParseException", List.of("getMessage", "getErrorOffset"),
            "java.time.format.DateTimeParseException", List.of("getMessage", "getParsedString", "getErrorIndex"));

    static final ClassValue<ExceptionState> OF = new ClassValue<>() {
        @Override
        protected ExceptionState computeValue(Class<?> type) {
            try {
                return new ExceptionState(type);
            } catch (ReflectiveOperationException e) {
                throw new ConfigException("Fusee needs the JDK's module jdk.unsupported to restore exceptions", e);
            }
        }
    };

    /** An enum in a field of an interface's type, such as a status of HTTP. */
    private record Constant(String enumClass, String name) {}

    private final Class<?> type;
    private final List<String> getters;
    private final Constructor<?> constructor;
    private final Map<String, Field> fields = new LinkedHashMap<>();

    private ExceptionState(Class<?> type) throws ReflectiveOperationException {
        Class<?> base = type;
        while (base != Throwable.class && !GETTERS.containsKey(base.getName())) {
            base = base.getSuperclass();
        }
        this.type = type;
        this.getters = GETTERS.getOrDefault(base.getName(), List.of());
        Constructor<?> inherited = getters.isEmpty()
                ? base.getConstructor(String.class)
                : Stream.of(base.getConstructors())
                        .filter(one -> one.getParameterCount() == getters.size()
                                && !List.of(one.getParameterTypes()).contains(Throwable.class))
                        .findFirst()
                        .orElseThrow();
        Class<?> factory = Class.forName("sun.reflect.ReflectionFactory");
        this.constructor =
                (Constructor<?>) factory.getMethod("newConstructorForSerialization", Class.class, Constructor.class)
                        .invoke(factory.getMethod("getReflectionFactory").invoke(null), type, inherited);
        for (Field field : Differences.FIELDS.get(type)) {
            if (field.getDeclaringClass() != base && fields.putIfAbsent(field.getName(), field) != null) {
                fields.put(field.getDeclaringClass().getSimpleName() + "." + field.getName(), field);
            }
        }
    }

    /** Refuses an exception in a field if it is nested too deeply, or if its record would not end. */
    @SuppressWarnings("ReferenceEquality") // An exception may define its own equals.
    static void checkNesting(Throwable error) {
        List<Throwable> enclosing = ENCLOSING.orElse(List.of());
        if (enclosing.size() > NESTING_MAX) {
            throw new IllegalArgumentException("it has more than " + NESTING_MAX + " levels of exceptions");
        }
        if (Failures.chainOf(error).stream().anyMatch(link -> enclosing.stream().anyMatch(outer -> outer == link))) {
            throw new IllegalArgumentException("it leads back to an exception that holds it");
        }
    }

    /** Returns the state, or null if there is none. A field that cannot be stored must not change which catch block runs. */
    Json write(Throwable error, Codec codec, Consumer<String> warn) throws Throwable {
        var data = new Message();
        for (String getter : getters) {
            if (!getter.equals("getMessage")) { // The record has the message, with its credentials masked.
                data.put("$" + getter, Json.of(type.getMethod(getter).invoke(error)));
            }
        }
        var enclosing = ScopedValue.where(
                ENCLOSING,
                Stream.concat(ENCLOSING.orElse(List.of()).stream(), Stream.of(error))
                        .toList());
        for (var field : fields.entrySet()) {
            Json json = Json.NULL;
            try {
                json = enclosing.call(() -> write(field.getValue().get(error), field.getValue(), error, codec));
            } catch (PayloadException e) {
                warn.accept("the field " + field.getKey() + " is null in the copy of " + type.getName() + ": "
                        + e.getMessage());
            }
            data.put(field.getKey(), json);
        }
        // An own getMessage may add to the message of Throwable, and must not do so twice in the copy.
        if (!type.getMethod("getMessage").getDeclaringClass().getName().startsWith("java.")) {
            Class<?> top = type;
            while (!top.getSuperclass().getName().startsWith("java.")) {
                top = top.getSuperclass();
            }
            data.put(
                    BASE_MESSAGE,
                    Json.of(MethodHandles.privateLookupIn(top, MethodHandles.lookup())
                            .findSpecial(top.getSuperclass(), "getMessage", MethodType.methodType(String.class), top)
                            .invoke(error)));
        }
        return data.fields.isEmpty() ? null : Json.of(data);
    }

    @SuppressWarnings("ReferenceEquality") // An exception may define its own equals.
    private static Json write(Object value, Field field, Throwable error, Codec codec) {
        if (value == null) {
            return Json.NULL;
        }
        if (value instanceof Throwable) {
            if (value == error.getCause()) {
                return CAUSE;
            }
            if (!codec.keepsExceptions()) {
                throw new EncodeException("it is an exception, but not the cause", null);
            }
            if (!Throwable.class.isAssignableFrom(field.getType())) {
                throw new EncodeException("it is an exception; declare the field as an exception class", null);
            }
        }
        Json json = value instanceof Enum<?> constant && field.getType().isInterface()
                ? Json.of(new Constant(constant.getDeclaringClass().getName(), constant.name()))
                : codec.encodeDetail(value, field.getGenericType());
        if (json.text().length() > FIELD_LENGTH_MAX) {
            throw new PayloadTooLargeException("it has over 16 KiB", null);
        }
        return json;
    }

    Throwable read(Wire.Failure failure, Throwable cause, Codec codec) throws ReflectiveOperationException {
        Map<String, Json> data = Json.isNull(failure.data) ? Map.of() : failure.data.members();
        var arguments = new Object[constructor.getParameterCount()];
        arguments[0] = data.containsKey(BASE_MESSAGE)
                ? data.get(BASE_MESSAGE).as(String.class)
                : failure.message.isEmpty() ? null : failure.message;
        for (int i = 0; i < getters.size(); i++) {
            if (!getters.get(i).equals("getMessage")) {
                arguments[i] = data.getOrDefault("$" + getters.get(i), Json.NULL)
                        .as(constructor.getParameterTypes()[i]);
            }
        }
        var copy = (Throwable) constructor.newInstance(arguments);
        if (cause != null) {
            copy.initCause(cause);
        }
        Optional<String> unknown = data.keySet().stream()
                .filter(key -> !key.startsWith("$") && !fields.containsKey(key))
                .findFirst();
        Execution run = Execution.CURRENT.get();
        for (var field : fields.entrySet()) {
            Json value = data.get(field.getKey());
            if (value == null && field.getValue().getType().isPrimitive()) {
                throw new DecodeException("the record lacks its field " + field.getKey(), null);
            }
            if (value == null && unknown.isPresent() && run != null) {
                run.checkRename(failure.type, () -> UnknownKeys.renameText(field.getKey(), unknown.get()));
            }
            field.getValue().set(copy, read(value, field.getValue(), cause, codec));
        }
        var _ = Arrays.asList(copy.getMessage(), copy.getCause()); // An override may fail on a copy.
        return copy;
    }

    private Object read(Json value, Field field, Throwable cause, Codec codec) throws ClassNotFoundException {
        if (Json.isNull(value)) {
            return field.getType() == Optional.class ? Optional.empty() : null;
        }
        if (value.equals(CAUSE) && field.getType() != String.class) {
            return cause;
        }
        if (field.getType().isInterface() && value.text().startsWith("{\"enum_class\"")) {
            var constant = value.as(Constant.class);
            return Stream.of(Class.forName(constant.enumClass, false, type.getClassLoader())
                            .asSubclass(field.getType())
                            .getEnumConstants())
                    .filter(one -> ((Enum<?>) one).name().equals(constant.name))
                    .findFirst()
                    .orElseThrow();
        }
        return codec.decodeWithExceptions(value, field.getGenericType());
    }
}
