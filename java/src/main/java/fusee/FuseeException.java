package fusee;

import java.util.Optional;

/** The base of the engine's errors, which are in {@link fusee.errors}, and of {@link ApplicationException}. */
public class FuseeException extends RuntimeException {
    private final String type;

    /** What the engine has recorded, if this is a copy. */
    transient Wire.Failure recorded;

    /** Makes the exception. The cause may be null. */
    protected FuseeException(String type, String message, Throwable cause) {
        super(message, cause);
        this.type = Json.name(type);
    }

    /** Returns the error's name in the journal, such as {@code StepTimeout}. It is the same in every language. */
    public final String type() {
        return type;
    }

    /** Returns the first exception of a class among an exception and its causes. */
    public static <E> Optional<E> find(Throwable error, Class<E> type) {
        return Failures.chainOf(error).stream()
                .filter(type::isInstance)
                .map(type::cast)
                .findFirst();
    }
}
