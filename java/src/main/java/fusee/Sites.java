package fusee;

import java.util.regex.Pattern;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/** Finds the application's lines on a stack, for the messages of holds. */
final class Sites {
    private static final Pattern OWN = Pattern.compile("fusee\\.(errors\\.)?[A-Z].*");
    private static final Pattern PLATFORM = Pattern.compile("(java|jdk|sun)\\..*");

    private Sites() {}

    static boolean isOwn(String className) {
        return OWN.matcher(className).matches();
    }

    /** Returns the nearest line of the application on this thread's stack, or an empty text. */
    static String here() {
        return StackWalker.getInstance().walk(frames -> first(frames.map(StackWalker.StackFrame::toStackTraceElement)));
    }

    static String of(StackTraceElement[] stack) {
        return first(Stream.of(stack));
    }

    private static String first(Stream<StackTraceElement> frames) {
        return frames.filter(frame -> !isOwn(frame.getClassName())
                        && !PLATFORM.matcher(frame.getClassName()).matches())
                .findFirst()
                .map(frame -> frame.getFileName() + ":" + frame.getLineNumber() + " in " + frame.getMethodName())
                .orElse("");
    }

    static String stackOf(Thread thread) {
        return thread == null
                ? ""
                : Stream.of(thread.getStackTrace())
                        .filter(frame -> !isOwn(frame.getClassName()))
                        .limit(40)
                        .map(frame -> "\n    " + frame)
                        .collect(Collectors.joining());
    }
}
