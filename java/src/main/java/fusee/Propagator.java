package fusee;

import java.util.Map;

/**
 * Carries thread-local context from the caller of a start into the run's steps. Pass one for a tenant or a request ID to
 * {@link BaseBuilder#contextPropagator}, and one for a trace to {@link BaseBuilder#propagator}.
 *
 * <p>This one carries SLF4J's MDC:
 *
 * <pre>{@code
 * class MdcPropagator implements Propagator {
 *     public Map<String, String> inject() {
 *         return MDC.getCopyOfContextMap();
 *     }
 *
 *     public AutoCloseable extract(Map<String, String> headers) {
 *         headers.forEach(MDC::put);
 *         return MDC::clear;
 *     }
 * }
 * builder.contextPropagator(new MdcPropagator());
 * }</pre>
 *
 * @see OpenTelemetryPropagator
 */
public interface Propagator {
    /**
     * Returns the current thread's context as headers. Those of a trace are HTTP headers, such as {@code traceparent}. A
     * context propagator may return null for none.
     */
    Map<String, String> inject();

    /**
     * Gives the current thread the context of some headers, which may be empty. The SDK calls this before each attempt, and
     * closes the result after it. That must remove the context, because the thread then runs the steps of other runs.
     */
    AutoCloseable extract(Map<String, String> headers);
}
