package fusee.tests;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import fusee.Client;
import fusee.Engine;
import fusee.RemoteStep;
import fusee.StepWorker;
import fusee.errors.EngineException;
import java.io.IOException;
import java.net.http.HttpClient;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.KeyStore;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Base64;
import java.util.List;
import java.util.Map;
import javax.net.ssl.KeyManagerFactory;
import javax.net.ssl.SSLContext;
import javax.net.ssl.TrustManagerFactory;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** One self-signed certificate serves as the authority, the engine's certificate and that of its clients. */
class TlsTest extends Scripts {
    private static final String PASSWORD = "password";
    private static final RemoteStep<Integer, Integer> DOUBLE = RemoteStep.of("math", "double", int.class, int.class);

    @TempDir
    Path folder;

    @Test
    void aClientAndAStepWorkerUseMutualTls() throws Exception {
        KeyStore store = newStore();
        Path certificate = pem("CERTIFICATE", store.getCertificate("test").getEncoded());
        Path key =
                pem("PRIVATE KEY", store.getKey("test", PASSWORD.toCharArray()).getEncoded());
        Path both = Files.writeString(
                Files.createTempFile(folder, "", ".pem"), Files.readString(certificate) + Files.readString(key));
        String address = freeAddress();
        String url = "https://" + address;
        try (Engine engine = builder()
                        .setting("api", address)
                        .setting(
                                "web", Map.of("cert_file", certificate, "key_file", key, "client_ca_file", certificate))
                        .open();
                StepWorker worker = StepWorker.builder(url)
                        .caFile(certificate)
                        .certFile(both)
                        .step(DOUBLE, n -> 2 * n)
                        .open()) {
            Client client = Client.http(url).httpClient(trusting(store, true)).build();
            var run = start(client, ctx -> {
                ctx.write(ITEMS, ctx.step(DOUBLE, 21));
                return "done";
            });
            assertEquals(
                    List.of(42), run.read(ITEMS, 0).map(entry -> entry.value()).toList());
            assertEquals("done", run.result());

            Client distrustful = Client.http(url).retryFor(HOUR).build(); // It must give up at once.
            contains(assertThrows(EngineException.class, () -> start(distrustful, ctx -> "")), "certification path");
            Client anonymous = Client.http(url)
                    .httpClient(trusting(store, false))
                    .retryFor(Duration.ZERO)
                    .build();
            assertThrows(EngineException.class, () -> anonymous.count(""));
            assertEquals(1, engine.count(""));
        }
    }

    private KeyStore newStore() throws Exception {
        var command = new ArrayList<>(List.of(System.getProperty("java.home") + "/bin/keytool", "-genkeypair"));
        command.addAll(List.of("-keystore", "store", "-storepass", PASSWORD, "-alias", "test", "-keyalg", "EC"));
        command.addAll(List.of("-dname", "CN=test", "-ext", "san=ip:127.0.0.1"));
        output(0, new ProcessBuilder(command).directory(folder.toFile()));
        return KeyStore.getInstance(folder.resolve("store").toFile(), PASSWORD.toCharArray());
    }

    private Path pem(String kind, byte[] content) throws IOException {
        String lines = Base64.getMimeEncoder().encodeToString(content);
        return Files.writeString(
                Files.createTempFile(folder, "", ".pem"),
                "-----BEGIN " + kind + "-----\n" + lines + "\n-----END " + kind + "-----\n");
    }

    private static HttpClient trusting(KeyStore store, boolean hasCertificate) throws Exception {
        var trust = TrustManagerFactory.getInstance("PKIX");
        trust.init(store);
        var keys = KeyManagerFactory.getInstance("PKIX");
        keys.init(store, PASSWORD.toCharArray());
        var tls = SSLContext.getInstance("TLS");
        tls.init(hasCertificate ? keys.getKeyManagers() : null, trust.getTrustManagers(), null);
        return HttpClient.newBuilder().sslContext(tls).build();
    }
}
