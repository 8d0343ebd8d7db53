package fusee;

import static java.nio.charset.StandardCharsets.UTF_8;

import fusee.errors.DecodeException;
import fusee.errors.EngineException;
import fusee.errors.PayloadTooLargeException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.regex.Pattern;
import java.util.stream.Stream;

/** Records exceptions, and restores their copies. Code always gets a copy, so that a replay sees the same. */
final class Failures {
    private static final int CHAIN_MAX = 6; // The engine keeps eight errors, and may add two of its own.
    private static final int TEXT_MAX = 16 << 10;
    private static final int DATA_BYTES_MAX = 63 << 10;

    private static final Pattern FRAME = Pattern.compile("\tat (?:\\S*/)?(\\S+)\\.([^.(]+)\\(([^:)]*):?(\\d{1,9})?\\)");

    private static final Pattern CLASS_NAME = Pattern.compile("[a-z][\\w.]*\\.[A-Z][\\w$]*");

    /** Wraps a step's exception with a decision about its retries. The record leaves the wrapper out. */
    static final class Verdict extends RuntimeException {
        /** The time until the next attempt, or null for none. */
        final Duration delay;

        Verdict(Throwable cause, Duration delay) {
            super(Objects.requireNonNull(cause));
            this.delay = delay;
        }
    }

    private final Codec codec;
    private final Map<String, Class<?>> classes;
    private final Map<Class<?>, String> names = new HashMap<>();
    private final Set<ClassLoader> loaders;
    private final Diagnostics diagnostics;
    private final boolean throwsChecked;

    Failures(
            Codec codec,
            Map<String, Class<?>> classes,
            Set<ClassLoader> loaders,
            Diagnostics diagnostics,
            boolean throwsChecked) {
        this.codec = codec;
        this.classes = Map.copyOf(classes);
        this.loaders = new LinkedHashSet<>(loaders);
        this.diagnostics = diagnostics;
        this.throwsChecked = throwsChecked;
        classes.forEach((name, type) -> names.putIfAbsent(type, name));
        ExceptionState.OF.get(RuntimeException.class); // A JDK without the needed module fails now.
    }

    static List<Throwable> chainOf(Throwable error) {
        return Stream.iterate(error, Objects::nonNull, Throwable::getCause)
                .limit(1000)
                .distinct()
                .toList();
    }

    /** Reports whether the application has given an exception a meaning, unlike a library's error. */
    boolean isDeliberate(Throwable error) {
        return error instanceof NonRetryable
                || error instanceof ApplicationException
                || names.containsKey(error.getClass());
    }

    Wire.Failure record(Throwable error) {
        return record(error, false);
    }

    /** With {@code isReplayed}, only recorded stacks stay, because a replay has other frames than the first execution. */
    Wire.Failure record(Throwable error, boolean isReplayed) {
        var chain = new ArrayList<Throwable>();
        for (Throwable link : chainOf(error)) {
            if (!(link instanceof Verdict)) {
                chain.add(link);
            }
            if (link instanceof FuseeException copy && copy.recorded != null) {
                break;
            }
        }
        for (int i = chain.size() - 2; i > 0 && chain.size() > CHAIN_MAX; i--) {
            if (!isDeliberate(chain.get(i))) {
                chain.remove(i);
            }
        }
        Wire.Failure failure = null;
        for (int i = Math.min(chain.size(), CHAIN_MAX) - 1; i >= 0; i--) {
            failure = linkOf(chain.get(i), failure);
            if (isReplayed) {
                failure.stack = chain.get(i) instanceof FuseeException copy && copy.recorded != null
                        ? copy.recorded.stack
                        : null;
            }
        }
        return failure;
    }

    private Wire.Failure linkOf(Throwable error, Wire.Failure cause) {
        var link = new Wire.Failure();
        link.type = error instanceof CancelledException
                ? "CancelledError"
                : names.getOrDefault(error.getClass(), error.getClass().getName());
        link.cause = cause;
        link.message = shortened(messageOf(error));
        var stack = new StringBuilder(link.type);
        for (Throwable suppressed : error.getSuppressed()) {
            stack.append("\n\tSuppressed: ")
                    .append(suppressed.getClass().getName())
                    .append(": ")
                    .append(messageOf(suppressed));
        }
        Stream.of(error.getStackTrace())
                .filter(frame -> !Sites.isOwn(frame.getClassName()))
                .limit(50)
                .forEach(frame -> stack.append("\n\tat ").append(frame));
        link.stack = shortened(stack.toString());
        if (error instanceof FuseeException own && Sites.isOwn(error.getClass().getName())) {
            link.type = own.type();
            if (own.recorded != null) {
                link.data = Json.isNull(own.recorded.data) ? null : own.recorded.data;
                link.cause = normalized(own.recorded.cause);
            }
            return link;
        }
        try {
            Json data = ExceptionState.OF.get(error.getClass()).write(error, callersCodec(), this::warn);
            if (data != null && data.text().getBytes(UTF_8).length > DATA_BYTES_MAX) {
                throw new PayloadTooLargeException("they have over 63 KiB", null);
            }
            link.data = data;
            link.exact = link.data != null;
        } catch (Throwable e) { // That must not hide the error itself.
            warn("cannot record the fields of " + link.type + ": " + e.getMessage());
        }
        return link;
    }

    /** The fields of an exception follow the rules of the run whose code or step calls this. */
    private Codec callersCodec() {
        Execution execution = Execution.CURRENT.get();
        return execution != null
                ? execution.codec
                : Step.find().map(step -> step.running).map(Attempt::codec).orElse(codec);
    }

    private void warn(String text) {
        diagnostics.report("inexact-error-copy", text);
    }

    /** Prepares a recorded chain for another record, which must keep the fields of its Java exceptions. */
    private Wire.Failure normalized(Wire.Failure failure) {
        for (Wire.Failure link = failure; link != null; link = link.cause) {
            link.data = Json.isNull(link.data) ? null : link.data;
            link.exact = link.data != null && classOf(link.type) != null;
        }
        return failure;
    }

    private static String messageOf(Throwable error) {
        try {
            return Objects.toString(error.getMessage(), "");
        } catch (RuntimeException e) {
            return "its getMessage has thrown " + e.getClass().getName();
        }
    }

    private static String shortened(String text) {
        return text.substring(0, Math.min(text.length(), TEXT_MAX));
    }

    /** Returns a copy that code can throw without declaring it. */
    RuntimeException restore(Wire.Failure failure) {
        return asUnchecked(copyOf(failure), failure);
    }

    /** Returns the copy that a failed operation throws in workflow code. */
    Exception restoreOutcome(Wire.Failure failure) {
        Throwable copy = copyOf(failure);
        return throwsChecked && copy instanceof Exception exception ? exception : asUnchecked(copy, failure);
    }

    private static RuntimeException asUnchecked(Throwable copy, Wire.Failure failure) {
        if (copy instanceof RuntimeException unchecked) {
            return unchecked;
        }
        var wrapper = new ApplicationException(failure.type, failure.message, copy);
        wrapper.recorded = failure;
        return wrapper;
    }

    Throwable copyOf(Wire.Failure failure) {
        if (failure.type.equals("RetryAfter") && failure.cause != null) { // The host's form of Step.retryAfter.
            return copyOf(failure.cause);
        }
        Throwable cause = failure.cause == null ? null : copyOf(failure.cause);
        FuseeException own = Wire.engineError(failure.type, failure.message, cause);
        Class<?> type = own == null ? classOf(failure.type) : null;
        if (type != null) {
            try {
                return withStack(ExceptionState.OF.get(type).read(failure, cause, callersCodec()), failure);
            } catch (ReflectiveOperationException | RuntimeException | LinkageError e) {
                Execution run = Execution.CURRENT.get();
                if (run != null
                        && e instanceof DecodeException
                        && !Json.isNull(
                                failure.data)) { // Another class would take another branch than before the deploy.
                    throw run.refuse(
                            "a change of " + type.getName() + " that does not fit its record (" + e.getMessage() + ")");
                }
                warn("cannot restore " + type.getName() + ", so its copy is an ApplicationException: "
                        + e.getMessage());
            }
        }
        own = own == null ? new ApplicationException(failure.type, failure.message, cause) : own;
        own.recorded = failure;
        return withStack(own, failure);
    }

    /** Returns the names in a chain whose copies have their own classes, apart from the JDK's. */
    List<String> restorableNames(Wire.Failure chain) {
        return linksOf(chain).filter(this::isRestorable).map(link -> link.type).toList();
    }

    private boolean isRestorable(Wire.Failure link) {
        Class<?> type = link.type.startsWith("java.") ? null : classOf(link.type);
        if (type == null) {
            return false;
        }
        try {
            ExceptionState.OF.get(type).read(link, null, callersCodec());
            return true;
        } catch (ReflectiveOperationException | RuntimeException | LinkageError e) {
            return false;
        }
    }

    /** Returns the first name in a chain that is the full name of a class which does not exist. */
    Optional<String> missingClass(Wire.Failure chain) {
        return linksOf(chain)
                .map(link -> link.type)
                .filter(name -> CLASS_NAME.matcher(name).matches() && !Sites.isOwn(name) && classOf(name) == null)
                .findFirst();
    }

    private static Stream<Wire.Failure> linksOf(Wire.Failure chain) {
        return Stream.iterate(chain, Objects::nonNull, link -> link.cause);
    }

    private Class<?> classOf(String name) {
        if (classes.containsKey(name) || Sites.isOwn(name)) {
            return classes.get(name);
        }
        for (ClassLoader loader : loaders) {
            try {
                return Class.forName(name, false, loader).asSubclass(Throwable.class);
            } catch (ClassNotFoundException | ClassCastException | LinkageError e) {
                // Another loader may have it, or it is the name of an error in another language.
            }
        }
        return null;
    }

    private static Throwable withStack(Throwable copy, Wire.Failure failure) {
        StackTraceElement[] frames = FRAME.matcher(Objects.toString(failure.stack, ""))
                .results()
                .map(it -> new StackTraceElement(
                        it.group(1),
                        it.group(2),
                        it.group(3),
                        it.group(4) == null ? -1 : Integer.parseInt(it.group(4))))
                .toArray(StackTraceElement[]::new);
        if (frames.length > 0) {
            copy.setStackTrace(frames);
        }
        return copy;
    }

    /** Returns the exception for an answer of the API that is no success. */
    RuntimeException ofAnswer(int status, Json body) {
        Answer answer = body == null || !body.text().startsWith("{") ? null : body.as(Answer.class);
        if (answer == null || answer.error == null || answer.error.type == null) {
            return new EngineException("the answer with the status " + status + " is not from Fusee", null);
        }
        answer.error.cause = answer.cause;
        answer.error.type = status == 413 ? "PayloadTooLarge" : answer.error.type;
        if (refusesReusedId(answer.error.type, String.valueOf(answer.error.message))) {
            answer.error.type = "InputDiffers";
        }
        RuntimeException error = restore(answer.error);
        return error instanceof ApplicationException
                ? new FuseeException(answer.error.type, error.getMessage(), error.getCause())
                : error;
    }

    /** The engine's refusal of a reused signal ID or update ID has no type of its own. */
    private static boolean refusesReusedId(String type, String message) {
        return type.equals("ValueError")
                && (message.contains("The diagnostic signal-id-reused is an error")
                        || message.contains("The diagnostic update-id-reused is an error"));
    }
}
