package fusee;

import java.lang.System.Logger.Level;
import java.util.Map;

/** Passes the SDK's warnings to the host, which decides what each code does, counts it and logs it once. */
final class Diagnostics {
    /** It is null for a client over HTTP. */
    volatile Session session;

    /** The setting {@code diagnostics}, for the warnings that the host cannot take. */
    volatile Map<String, String> actions = Map.of();

    private final System.Logger logger;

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

    /** Reports a diagnostic outside a turn. Without a host that takes it, this logs it. */
    void send(String code, String text) {
        Session open = session;
        if (open == null || !open.hasDiagnostics) {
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

    void log(String code, String text) {
        String action = actions.getOrDefault(code, "warn");
        if (!action.equals("ignore")) {
            logger.log(action.equals("error") ? Level.ERROR : Level.WARNING, text + " [" + code + "]");
        }
    }
}
