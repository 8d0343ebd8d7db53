package fusee;

import java.io.Serializable;
import java.lang.invoke.MethodType;
import java.lang.invoke.SerializedLambda;
import java.lang.reflect.GenericArrayType;
import java.lang.reflect.Method;
import java.lang.reflect.ParameterizedType;
import java.lang.reflect.Type;
import java.lang.reflect.WildcardType;
import java.util.Arrays;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.function.Function;
import java.util.stream.Stream;
import tools.jackson.databind.JavaType;
import tools.jackson.databind.type.TypeFactory;

/** The types of a function's input and result. Java erases them, but a serializable lambda tells of its method. */
record Signature(Type input, Type output) {
    private static final TypeFactory TYPES = TypeFactory.createDefaultInstance();

    /** A function whose types the application has stated. */
    record Typed<I, O>(Signature signature, Step.Function<I, O> function) implements Step.Function<I, O> {
        @Override
        public O apply(I input) throws Exception {
            return function.apply(input);
        }
    }

    /** The same without an input. */
    record TypedSupplier<O>(Signature signature, Step.Supplier<O> function) implements Step.Supplier<O> {
        @Override
        public O get() throws Exception {
            return function.get();
        }
    }

    private static final class Known {
        Method writeReplace;
        volatile Signature signature;
        volatile boolean dependsOnReceiver;
    }

    private static final ClassValue<Known> KNOWN = new ClassValue<>() {
        @Override
        protected Known computeValue(Class<?> type) {
            var known = new Known();
            for (Method method : type.getDeclaredMethods()) {
                if (type.isSynthetic() && method.getName().equals("writeReplace")) {
                    method.setAccessible(true);
                    known.writeReplace = method;
                }
            }
            return known;
        }
    };

    static Signature of(Serializable function) {
        if (function instanceof Typed<?, ?> typed) {
            return typed.signature;
        }
        if (function instanceof TypedSupplier<?> typed) {
            return typed.signature;
        }
        Known known = KNOWN.get(function.getClass());
        Signature signature = known.signature;
        if (signature == null) {
            signature = known.writeReplace == null ? ofClass(function) : ofLambda(function, known);
            known.signature = known.dependsOnReceiver ? null : signature;
        }
        return signature;
    }

    private static Signature ofClass(Serializable function) {
        List<Class<?>> kinds = Stream.<Class<?>>of(
                        Step.Function.class, Step.Supplier.class, Step.Consumer.class, Step.Action.class)
                .filter(kind -> kind.isInstance(function))
                .toList();
        if (kinds.size() > 1) {
            throw new IllegalArgumentException("its class implements several kinds of step; pass a method reference");
        }
        Class<?> owner = function.getClass();
        while (kinds.getFirst().isAssignableFrom(owner.getSuperclass())
                && List.of(owner.getGenericInterfaces()).contains(kinds.getFirst())) {
            owner = owner.getSuperclass(); // A proxy may repeat the interface without its type arguments.
        }
        var bindings =
                TYPES.constructType(owner).findSuperType(kinds.getFirst()).getBindings();
        Function<String, Type> argument = name -> {
            JavaType bound = bindings.findBoundType(name);
            return choose(
                    Object.class,
                    bound == null || bound.hasGenericTypes() || bound.isJavaLangObject() || bound.isArrayType()
                            ? bound
                            : bound.getRawClass());
        };
        boolean hasBoth = function instanceof Step.Function;
        return new Signature(
                hasBoth || function instanceof Step.Consumer ? argument.apply("I") : void.class,
                hasBoth || function instanceof Step.Supplier ? argument.apply("O") : void.class);
    }

    private static Signature ofLambda(Serializable function, Known known) {
        SerializedLambda lambda = describe(function);
        ClassLoader loader = function.getClass().getClassLoader();
        var erased = MethodType.fromMethodDescriptorString(lambda.getInstantiatedMethodType(), loader);
        var target = MethodType.fromMethodDescriptorString(lambda.getImplMethodSignature(), loader);
        Class<?> owner = MethodType.fromMethodDescriptorString("()L" + lambda.getImplClass() + ";", loader)
                .returnType();
        Optional<Method> method = Stream.concat(Stream.of(owner.getDeclaredMethods()), Stream.of(owner.getMethods()))
                .filter(one -> one.getName().equals(lambda.getImplMethodName())
                        && !one.isSynthetic()
                        && Arrays.equals(one.getParameterTypes(), target.parameterArray()))
                .findFirst();
        Type input = method.filter(one -> one.getParameterCount() == 1)
                .map(one -> one.getGenericParameterTypes()[0])
                .orElse(null);
        Type output = method.map(Method::getGenericReturnType).orElse(null);
        if (method.isPresent()
                && method.get().getDeclaringClass().getTypeParameters().length > 0
                && lambda.getCapturedArgCount() == 1) { // An inherited method, such as orders::findById.
            known.dependsOnReceiver = true;
            JavaType base = TYPES.constructType(lambda.getCapturedArg(0).getClass())
                    .findSuperType(method.get().getDeclaringClass());
            input = resolve(input, base);
            output = resolve(output, base);
        }
        return new Signature(
                erased.parameterCount() == 0 ? void.class : choose(erased.parameterType(0), input),
                choose(erased.returnType(), output));
    }

    private static Type resolve(Type declared, JavaType owner) {
        return declared == null || declared instanceof Class || isComplete(declared)
                ? declared
                : TYPES.resolveMemberType(declared, owner.getBindings());
    }

    /** Returns the method's declared type if the call site can take that, and otherwise the call site's. */
    private static Type choose(Class<?> erased, Type declared) {
        if (isComplete(declared)) {
            JavaType resolved = TYPES.constructType(declared);
            if (erased.isAssignableFrom(
                    MethodType.methodType(resolved.getRawClass()).wrap().returnType())) {
                return declared;
            }
            if (!isComplete(erased) && resolved.hasGenericTypes()) { // Such as an ArrayList for a List<Order>.
                return TYPES.constructSpecializedType(resolved, erased);
            }
        }
        if (Set.of(Object.class, Record.class, Serializable.class).contains(erased) || !isComplete(erased)) {
            throw unknown(erased);
        }
        return erased;
    }

    private static IllegalArgumentException unknown(Class<?> erased) {
        return new IllegalArgumentException("Java has erased one of its types to " + erased.getSimpleName()
                + "; pass a reference to a method that declares the type, put the value into a record, or use"
                + " a type token, as in Step.typed(new TypeReference<List<Order>>() {}, () -> ...)."
                + " For a function without a result, use ctx.run or ctx.startVoidStep");
    }

    /** Refuses a raw type, such as {@code List.class}. */
    static Type complete(Type type) {
        if (!isComplete(type)) {
            throw new IllegalArgumentException("the type " + type.getTypeName()
                    + " is incomplete; use a type token, such as new TypeReference<List<Order>>() {}");
        }
        return type;
    }

    private static boolean isComplete(Type type) {
        return switch (type) {
            case Class<?> plain ->
                plain.isArray() ? isComplete(plain.getComponentType()) : plain.getTypeParameters().length == 0;
            case JavaType resolved ->
                !resolved.isJavaLangObject()
                        && resolved.getBindings().getTypeParameters().stream().allMatch(Signature::isComplete);
            case ParameterizedType generic ->
                Stream.of(generic.getActualTypeArguments()).allMatch(Signature::isComplete);
            case WildcardType wildcard -> isComplete(wildcard.getUpperBounds()[0]);
            case GenericArrayType array -> isComplete(array.getGenericComponentType());
            case null, default -> false;
        };
    }

    private static SerializedLambda describe(Serializable function) {
        Method writeReplace = KNOWN.get(function.getClass()).writeReplace;
        try {
            return (SerializedLambda) writeReplace.invoke(function);
        } catch (ReflectiveOperationException e) {
            throw new IllegalArgumentException("cannot inspect the lambda", e);
        }
    }
}
