package shop;

import fusee.Propagator;
import java.util.Map;
import org.slf4j.MDC;
import org.springframework.stereotype.Component;

@Component
class MdcPropagator implements Propagator {
    @Override
    public Map<String, String> inject() {
        return MDC.getCopyOfContextMap();
    }

    @Override
    public AutoCloseable extract(Map<String, String> headers) {
        headers.forEach(MDC::put);
        return MDC::clear;
    }
}
