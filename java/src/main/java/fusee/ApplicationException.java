package fusee;

/**
 * An error of the application that is known by its name. It stands for an error of another language, or for one whose
 * class the SDK cannot restore. It also wraps a step's checked exception or {@link Error}, which is then its cause.
 */
public final class ApplicationException extends FuseeException {
    /** Makes an error that needs no class of its own. */
    public ApplicationException(String type, String message) {
        this(type, message, null);
    }

    /** Makes an error with a cause. */
    public ApplicationException(String type, String message, Throwable cause) {
        super(type, message, cause);
    }

    @Override
    public String getLocalizedMessage() {
        return type() + ": " + getMessage();
    }
}
