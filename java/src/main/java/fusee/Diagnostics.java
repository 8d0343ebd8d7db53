package fusee;

import fusee.errors.EncodeException;
import java.lang.System.Logger.Level;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;

/** Passes the SDK's warnings to the host, which decides what each code does, counts it and logs it once. */
final class Diagnostics {
    private static final int LOGGED_MAX = 1000;

    /** It is null for a client over HTTP. */
    volatile Session session;

    private final System.Logger logger;

    /** The losses that this has logged itself. It is emptied at its bound. */
    private final Set<String> logged = ConcurrentHashMap.newKeySet();

    Diagnostics(System.Logger logger) {
        this.logger = logger;
    }

    /** Reports a diagnostic about the caller, which may be workflow code, a step or neither. */
    void report(String code, String text) {
        Execution execution = Execution.CURRENT.get();
        if (execution == null) {
            send(code, text);
        } else {
            execution.warn(code, text);
        }
    }

    /**
     * Reports a value whose copy differs from it. As an error, that holds the caller's run. Outside workflow code, whose
     * replay must not depend on a setting, it also refuses the value.
     */
    void reportLoss(Losses.Loss loss) {
        String code = loss.code();
        String text = loss.text();
        Execution execution = Execution.CURRENT.get();
        Session open = session;
        if (open == null || !open.isConnected) {
            if (logged.size() >= LOGGED_MAX) {
                logged.clear();
            }
            if (logged.add(text)) {
                log(code, text);
            }
        } else if (execution == null || execution.isAnswering()) {
            send(code, text);
        } else {
            execution.warn(code, text);
        }
        if (execution == null && actionOf(code).equals("error")) {
            throw new EncodeException(text + " [" + code + "]", null);
        }
    }

    /** Reports a diagnostic outside a turn. Without a host that takes it, this logs it. */
    void send(String code, String text) {
        Session open = session;
        if (open == null || !open.isConnected) {
            log(code, text);
            return;
        }
        var message = new Wire.DiagnosticMessage().code(code).text(text);
        Step.find()
                .map(step -> step.running)
                .filter(attempt -> attempt.session == open)
                .ifPresent(attempt -> message.token(attempt.token()));
        open.host.send(message);
    }

    private String actionOf(String code) {
        Session open = session;
        return open == null ? "warn" : open.actions.getOrDefault(code, "warn");
    }

    void log(String code, String text) {
        String action = actionOf(code);
        if (!action.equals("ignore")) {
            logger.log(action.equals("error") ? Level.ERROR : Level.WARNING, text + " [" + code + "]");
        }
    }
}
