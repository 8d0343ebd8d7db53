package fusee;

import io.opentelemetry.api.OpenTelemetry;
import io.opentelemetry.context.Context;
import io.opentelemetry.context.propagation.TextMapGetter;
import io.opentelemetry.context.propagation.TextMapPropagator;
import java.util.HashMap;
import java.util.Locale;
import java.util.Map;

/** Continues the traces of OpenTelemetry. Only this class needs the optional dependency {@code opentelemetry-api}. */
public final class OpenTelemetryPropagator implements Propagator {
    private static final TextMapGetter<Map<String, String>> GETTER = new TextMapGetter<>() {
        @Override
        @SuppressWarnings("deprecation") // Some versions of the API require it, and some propagators call it.
        public Iterable<String> keys(Map<String, String> headers) {
            return headers.keySet();
        }

        @Override
        public String get(Map<String, String> headers, String key) {
            return headers.get(key.toLowerCase(Locale.ROOT));
        }
    };

    private final TextMapPropagator format;

    /** Uses the propagators that the application has configured. */
    public OpenTelemetryPropagator(OpenTelemetry telemetry) {
        format = telemetry.getPropagators().getTextMapPropagator();
    }

    @Override
    public Map<String, String> inject() {
        var headers = new HashMap<String, String>();
        format.inject(Context.current(), headers, Map::put);
        return headers;
    }

    @Override
    @SuppressWarnings("MustBeClosedChecker") // The caller closes it.
    public AutoCloseable extract(Map<String, String> headers) {
        return format.extract(Context.root(), headers, GETTER).makeCurrent();
    }
}
