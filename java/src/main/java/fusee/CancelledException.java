package fusee;

import java.util.concurrent.CancellationException;

/**
 * Tells workflow code that its run, its task or the awaited operation was cancelled. Clean up and throw it again, and
 * the run ends as cancelled. It is no {@link FuseeException}, so a handler of those lets it pass.
 */
public final class CancelledException extends CancellationException {
    CancelledException(String reason) {
        super(reason.isEmpty() ? "the call was cancelled" : reason);
    }
}
