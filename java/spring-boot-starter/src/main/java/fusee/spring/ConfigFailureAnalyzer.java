package fusee.spring;

import fusee.errors.ConfigException;
import org.springframework.boot.diagnostics.AbstractFailureAnalyzer;
import org.springframework.boot.diagnostics.FailureAnalysis;

/** Has Spring report a bad setting in place of a stack trace. */
final class ConfigFailureAnalyzer extends AbstractFailureAnalyzer<ConfigException> {
    @Override
    protected FailureAnalysis analyze(Throwable failure, ConfigException cause) {
        return new FailureAnalysis(
                "Fusee cannot open its engine: " + cause.getMessage(),
                "Correct the configuration. A setting such as cluster.ca_file is the property fusee.cluster.ca-file,"
                        + " or the variable FUSEE_CLUSTER_CA_FILE.",
                cause);
    }
}
