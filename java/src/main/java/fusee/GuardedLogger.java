package fusee;

import java.lang.System.Logger.Level;
import java.text.MessageFormat;
import java.util.Arrays;
import java.util.ResourceBundle;
import java.util.function.BooleanSupplier;

/** Passes lines on with a prefix. It never throws, because a replay that logs nothing must take the same path. */
record GuardedLogger(System.Logger target, String prefix, BooleanSupplier isQuiet) implements System.Logger {
    @Override
    public String getName() {
        return target.getName();
    }

    @Override
    public boolean isLoggable(Level level) {
        return !isQuiet.getAsBoolean() && target.isLoggable(level);
    }

    @Override
    public void log(Level level, ResourceBundle bundle, String text, Throwable error) {
        try {
            if (isLoggable(level)) {
                target.log(level, bundle, prefix + text, error);
            }
        } catch (RuntimeException e) {
            System.err.println("fusee: the logger has thrown " + e + " for: " + prefix + text);
        }
    }

    @Override
    public void log(Level level, ResourceBundle bundle, String format, Object... values) {
        String text = format;
        try {
            if (values != null && values.length > 0 && isLoggable(level)) {
                text = MessageFormat.format(format, values);
            }
        } catch (IllegalArgumentException e) { // Such as the {} of SLF4J.
            text = format + " " + Arrays.toString(values);
        }
        log(level, bundle, text, (Throwable) null);
    }
}
