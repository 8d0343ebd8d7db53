package bench;

import com.fasterxml.jackson.databind.JsonNode;
import dev.restate.sdk.Context;
import dev.restate.sdk.HandlerRunner;
import dev.restate.sdk.endpoint.Endpoint;
import dev.restate.sdk.endpoint.definition.HandlerDefinition;
import dev.restate.sdk.endpoint.definition.HandlerType;
import dev.restate.sdk.endpoint.definition.ServiceDefinition;
import dev.restate.sdk.endpoint.definition.ServiceType;
import dev.restate.sdk.http.vertx.RestateHttpServer;
import dev.restate.serde.Serde;
import dev.restate.serde.jackson.JacksonSerdeFactory;
import io.vertx.core.Future;
import io.vertx.core.Vertx;
import io.vertx.core.http.Http2Settings;
import io.vertx.core.http.HttpClient;
import io.vertx.core.http.HttpClientResponse;
import io.vertx.core.http.HttpMethod;
import io.vertx.core.http.HttpServerOptions;
import io.vertx.core.http.PoolOptions;
import io.vertx.core.http.RequestOptions;
import io.vertx.core.json.Json;
import java.time.Instant;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import org.apache.logging.log4j.Level;
import org.apache.logging.log4j.core.config.Configurator;

/** Measures Restate on one node, with a plain service behind the SDK's Vert.x server. */
final class RestateProgram {
    /** The default limits on connections and streams would hold up a burst. */
    private static final int RUNS_AT_ONCE_MAX = 10_000;

    private static final int START_TIMEOUT_S = 40;
    private static final Serde<Integer> INTEGER = JacksonSerdeFactory.DEFAULT.create(Integer.class);
    private static final Serde<Order> ORDER = JacksonSerdeFactory.DEFAULT.create(Order.class);
    private static final Serde<Order.Size> SIZE = JacksonSerdeFactory.DEFAULT.create(Order.Size.class);

    private final Vertx vertx = Vertx.vertx();
    private final io.vertx.core.Context clientLoop = vertx.getOrCreateContext();
    private final HttpClient client = vertx.createHttpClient(new PoolOptions().setHttp1MaxSize(RUNS_AT_ONCE_MAX));

    private static Integer chain(Context ctx, Integer length) {
        int steps = 0;
        for (int left = length; left > 0; steps++) {
            int input = left;
            left = ctx.run("count_down", INTEGER, () -> Trial.countDown(input));
        }
        return steps;
    }

    private static Integer orders(Context ctx, Order.Size size) {
        return Order.pass(size, order -> ctx.run("advance", ORDER, () -> Order.advance(order)));
    }

    /** Starts the service, and returns its URL. */
    private String serve(String host) {
        HandlerRunner<Integer, Integer> runner =
                HandlerRunner.of(RestateProgram::chain, JacksonSerdeFactory.DEFAULT, HandlerRunner.Options.DEFAULT);
        var handler = HandlerDefinition.of("chain", HandlerType.SHARED, INTEGER, INTEGER, runner);
        HandlerRunner<Order.Size, Integer> orderRunner =
                HandlerRunner.of(RestateProgram::orders, JacksonSerdeFactory.DEFAULT, HandlerRunner.Options.DEFAULT);
        var orders = HandlerDefinition.of("orders", HandlerType.SHARED, SIZE, INTEGER, orderRunner);
        var endpoint =
                Endpoint.builder().bind(ServiceDefinition.of("Bench", ServiceType.SERVICE, List.of(handler, orders)));
        var streams = new Http2Settings().setMaxConcurrentStreams(RUNS_AT_ONCE_MAX);
        var server = RestateHttpServer.fromEndpoint(endpoint, new HttpServerOptions().setInitialSettings(streams));
        server.listen(0, host).toCompletionStage().toCompletableFuture().join();
        return "http://" + host + ":" + server.actualPort();
    }

    private CompletableFuture<String> post(String url, Object document) {
        var options = new RequestOptions().setMethod(HttpMethod.POST).setAbsoluteURI(url);
        options.putHeader("content-type", "application/json");
        var answer = new CompletableFuture<String>();
        // On another thread, the response could arrive before its handler is set.
        clientLoop.runOnContext(unused -> client.request(options)
                .compose(request -> request.send(Json.encode(document)).compose(RestateProgram::read))
                .onComplete(answer::complete, answer::completeExceptionally));
        return answer;
    }

    private static Future<String> read(HttpClientResponse response) {
        Future<String> body = response.body().map(Object::toString);
        return response.statusCode() < 300 ? body : body.compose(Future::failedFuture);
    }

    private void postUntilReady(String url, Object document) throws ExecutionException, InterruptedException {
        Instant deadline = Instant.now().plusSeconds(START_TIMEOUT_S);
        while (true) {
            try {
                post(url, document).get();
                return;
            } catch (ExecutionException error) {
                if (Instant.now().isAfter(deadline)) {
                    throw error;
                }
                Thread.sleep(100);
            }
        }
    }

    public static void main(String[] args) throws Exception {
        JsonNode settings = Trial.begin(args);
        Configurator.setAllLevels("", Level.ERROR); // The SDK would log two lines for each run.
        var program = new RestateProgram();
        String service = program.serve(settings.get("host").asText());
        String url = settings.get("ingress").asText() + "/Bench/chain";
        program.postUntilReady(settings.get("admin").asText() + "/deployments", Map.of("uri", service));
        program.postUntilReady(url, 1);
        Trial.Run run = (id, steps) -> program.post(url, steps).thenApply(Integer::valueOf);
        String ordersUrl = settings.get("ingress").asText() + "/Bench/orders";
        Trial.Method orders =
                Trial.orders((id, size) -> program.post(ordersUrl, size).thenApply(Integer::valueOf));
        Trial.serve(Map.of("burst", Trial.burst(run), "orders", orders));
        System.exit(0);
    }
}
