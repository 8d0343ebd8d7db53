package fusee;

import fusee.errors.ConfigException;
import fusee.errors.EncodeException;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;

/** The steps that an engine runs for pools. */
final class ServedSteps {
    private final List<Serving> servings = new CopyOnWriteArrayList<>();

    /** Returns the code for an attempt, or null if its step is not served. */
    Attempt.Code codeOf(Wire.HostMessage attempt) {
        Serving.Handler handler = attempt.pool == null ? null : find(attempt.pool, attempt.name);
        return handler == null ? null : handler.code();
    }

    void serve(Session session, Serving serving) {
        Execution.refuseClientCall();
        serving.steps.forEach((name, handler) -> checkTypes(session.setup.codec(), name, handler.types()));
        add(serving); // An attempt may come before the reply.
        try {
            session.calls.ask(new Wire.ServeMessage()
                    .pools(serving.pools)
                    .steps(List.copyOf(serving.steps.keySet()))
                    .slots(serving.slots));
        } catch (FuseeException e) {
            if (!e.type().equals("ValueError")) {
                throw e; // After an interruption, the host may still send attempts.
            }
            servings.remove(serving);
            throw new ConfigException(e.getMessage(), null);
        }
    }

    void clear() {
        servings.clear();
    }

    private static void checkTypes(Codec codec, String name, Signature types) {
        try {
            codec.checkStep(types);
        } catch (EncodeException e) {
            throw new ConfigException("cannot define \"" + name + "\": " + e.getMessage(), null);
        }
    }

    private synchronized void add(Serving serving) {
        for (String pool : serving.pools) {
            serving.steps.forEach((name, handler) -> {
                Serving.Handler other = find(pool, name);
                if (other != null && !other.function().equals(handler.function())) {
                    throw new ConfigException(
                            "the pool \"%s\" already has another function for the step \"%s\"; rename one, or serve it in another pool"
                                    .formatted(pool, name),
                            null);
                }
            });
        }
        servings.add(serving);
    }

    private Serving.Handler find(String pool, String name) {
        for (Serving serving : servings) {
            if (serving.pools.contains(pool) && serving.steps.containsKey(name)) {
                return serving.steps.get(name);
            }
        }
        return null;
    }
}
