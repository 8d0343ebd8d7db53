package fusee;

import java.util.Map;

/** Carries a trace from the caller of a start into the run's steps. See {@link OpenTelemetryPropagator}. */
public interface Propagator {
    /** Returns the current thread's trace as HTTP headers, such as {@code traceparent}. */
    Map<String, String> inject();

    /** Has the current thread continue the trace of some headers, until the result is closed. It surrounds each attempt. */
    AutoCloseable extract(Map<String, String> headers);
}
