package fusee;

import java.util.Map;

/** The options of a client's signal. An instance is immutable: each method returns a changed copy. */
public final class SignalOptions extends Options {
    private SignalOptions(Map<String, Object> fields) {
        super(fields);
    }

    /** Returns the defaults. */
    public SignalOptions() {
        this(Map.of());
    }

    /** A run takes each ID once. Give one if you may repeat the call. */
    public SignalOptions withId(String value) {
        return new SignalOptions(with("request_id", value));
    }

    /** With false, a server stores the signal even while no worker is connected. */
    public SignalOptions withWaitForWorker(boolean value) {
        return new SignalOptions(with("wait_for_worker", value));
    }
}
