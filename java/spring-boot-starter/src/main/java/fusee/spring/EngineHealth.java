package fusee.spring;

import fusee.Engine;
import fusee.errors.TimedOutException;
import java.time.Duration;
import java.util.Optional;
import org.springframework.boot.availability.ApplicationAvailability;
import org.springframework.boot.availability.ReadinessState;

/** Decides an engine's health and readiness. It uses no class of Actuator, because Boot 3 and 4 have different ones. */
final class EngineHealth {
    /** This outlasts a usual failover, in which calls only wait. */
    private static final Duration TIMEOUT = Duration.ofSeconds(2);

    private EngineHealth() {}

    /** Returns why the engine is down, if it is. */
    static Optional<String> errorOf(Engine engine) {
        try {
            // This read loads no run, and needs the server or a quorum of the group.
            engine.withCallTimeout(TIMEOUT).limits().list();
            return Optional.empty();
        } catch (TimedOutException e) {
            return Optional.of(
                    "the engine does not answer; run `fusee cluster status`, or for a new group `fusee cluster init`");
        } catch (RuntimeException e) {
            return Optional.of(e.getClass().getName() + ": " + e.getMessage());
        }
    }

    /** The application can still refuse traffic by itself. */
    static ReadinessState readinessOf(ApplicationAvailability application, Engine engine) {
        return application.getReadinessState() == ReadinessState.ACCEPTING_TRAFFIC
                        && errorOf(engine).isEmpty()
                        && !isDrained(engine)
                ? ReadinessState.ACCEPTING_TRAFFIC
                : ReadinessState.REFUSING_TRAFFIC;
    }

    /** A drained replica is healthy, because it still forwards calls. Only its readiness changes. */
    private static boolean isDrained(Engine engine) {
        try {
            return engine.isDrained();
        } catch (RuntimeException e) {
            return false; // The engine has just stopped, which its health shows.
        }
    }
}
