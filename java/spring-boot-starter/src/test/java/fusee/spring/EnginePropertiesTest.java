package fusee.spring;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.junit.jupiter.api.Assertions.assertEquals;

import java.io.IOException;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Test;
import org.springframework.boot.env.YamlPropertySourceLoader;
import org.springframework.core.env.StandardEnvironment;
import org.springframework.core.env.SystemEnvironmentPropertySource;
import org.springframework.core.io.ByteArrayResource;

class EnginePropertiesTest {
    private static Map<String, Object> settings(String yaml, Map<String, Object> variables) throws IOException {
        var environment = new StandardEnvironment();
        var sources = environment.getPropertySources();
        sources.addFirst(new SystemEnvironmentPropertySource("systemEnvironment", variables));
        new YamlPropertySourceLoader()
                .load("yaml", new ByteArrayResource(yaml.getBytes(UTF_8)))
                .forEach(sources::addLast);
        return new EngineProperties(environment).settings();
    }

    @Test
    void settingsHaveAnySpellingAndOtherNamesKeepTheirs() throws IOException {
        String yaml = """
                fusee:
                  deployCheck: true
                  sync_threads: 4
                  accept-inputs-for: [a, 7]
                  diagnostics: {changed-input: error}
                  cluster: {ca-file: ca.pem, replicas: {Shop-0: a, "1": b}}
                  web.roles: {"[*]": [read], "[ci@shop.example]": [read, start]}
                """;
        assertEquals(
                Map.ofEntries(
                        Map.entry("deploy_check", "true"),
                        Map.entry("sync_threads", "4"),
                        Map.entry("accept_inputs_for", List.of("a", "7")),
                        Map.entry("diagnostics", Map.of("changed-input", "error")),
                        Map.entry("cluster", Map.of("ca_file", "ca.pem", "replicas", Map.of("Shop-0", "a", "1", "b"))),
                        Map.entry(
                                "web",
                                Map.of(
                                        "roles",
                                        Map.of("*", List.of("read"), "ci@shop.example", List.of("read", "start"))))),
                settings(yaml, Map.of()));
    }

    @Test
    void variablesOverridePropertiesAndAddNone() throws IOException {
        String yaml = "fusee: {deployCheck: false, cluster: {me: '${REPLICA}', replicas: {a: local}}}";
        Map<String, Object> variables = Map.of(
                "FUSEE_DEPLOY_CHECK", "true",
                "FUSEE_CLUSTER_ME", "shop-0",
                "FUSEE_CLUSTER_REPLICAS", "shop-0=shop-0:7001",
                "FUSEE_ON_STOP", "exit",
                "FUSEE_SERVICE_PORT", "80");
        assertEquals(
                Map.of("deploy_check", "true", "cluster", Map.of("me", "shop-0", "replicas", "shop-0=shop-0:7001")),
                settings(yaml, variables));
    }

    @Test
    void aPlaceholderWithoutAValueIsAnError() {
        assertThatThrownBy(() -> settings("fusee.dir: data-${REPLICA}", Map.of()))
                .hasMessageContaining("fusee.dir")
                .rootCause()
                .hasMessageContaining("REPLICA");
    }
}
