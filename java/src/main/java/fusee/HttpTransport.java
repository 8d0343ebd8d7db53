package fusee;

import static java.nio.charset.StandardCharsets.UTF_8;

import fusee.errors.ConfigException;
import fusee.errors.EngineException;
import fusee.errors.EngineStoppedException;
import fusee.errors.OutcomeUnknownException;
import fusee.errors.RunNotFoundException;
import java.net.ConnectException;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpConnectTimeoutException;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicReference;
import java.util.stream.Stream;
import javax.net.ssl.SSLHandshakeException;

/** The transport over the network. It repeats a request on one replica after the other. */
final class HttpTransport implements Transport {
    /** No route waits so long for this client. */
    static final Duration SILENCE_MAX = Duration.ofSeconds(45);

    private static final int BACKOFF_MILLIS_MAX = 1000;

    /** An HttpClient has threads and a {@link Client} is never closed, so all transports share the default one. */
    private static final class Shared {
        static final HttpClient CLIENT =
                HttpClient.newBuilder().connectTimeout(Duration.ofSeconds(5)).build();
    }

    private final HttpClient client;
    private final List<String> bases;
    private final String token;
    private final Duration retryFor;
    private final Failures failures;
    private final AtomicInteger current = new AtomicInteger();

    HttpTransport(HttpClient client, List<String> urls, String token, Duration retryFor, Failures failures) {
        if (urls.isEmpty()
                || !urls.stream()
                        .allMatch(url -> url.matches("https?://[^\\s?#]+")
                                && URI.create(url).getHost() != null)) {
            throw new ConfigException(
                    "a client needs addresses such as http://127.0.0.1:7118, without an underscore in the host's name",
                    null);
        }
        if (!Request.isHeaderValue(token)) {
            throw new ConfigException("the token must be one line of printable ASCII", null);
        }
        this.client = client == null ? Shared.CLIENT : client;
        if (this.client.followRedirects() != HttpClient.Redirect.NEVER) {
            throw new ConfigException(
                    "the HttpClient must not follow redirects, which would turn a POST into a GET", null);
        }
        this.bases = urls.stream()
                .map(url -> url.replaceFirst("(/api/v1)?/*$", "/api/v1"))
                .toList();
        this.token = token;
        this.retryFor = retryFor;
        this.failures = failures;
    }

    @Override
    public Json send(Request request) {
        return (Json) repeat(request, HttpTransport::asJson);
    }

    private static HttpResponse.BodySubscriber<Object> asJson(HttpResponse.ResponseInfo head) {
        return HttpResponse.BodySubscribers.mapping(HttpResponse.BodySubscribers.ofString(UTF_8), Json::new);
    }

    /** Sends a request until an engine has served it, or one outage has lasted too long. */
    private Object repeat(Request request, HttpResponse.BodyHandler<Object> handler) {
        Long failedAt = null;
        boolean mayHaveArrived = false;
        for (int delay = 25; ; delay = Math.min(2 * delay, BACKOFF_MILLIS_MAX)) {
            int index = current.get();
            Throwable error;
            boolean isRefused;
            try {
                // The silence of a long wait would not show that an outage has ended.
                var response = exchange(
                        bases.get(index) + request.target(failedAt == null ? Request.LONG_WAIT : "1s"),
                        request,
                        handler);
                int status = response.statusCode();
                if (status < 300) {
                    return response.body();
                }
                RuntimeException answer = errorOf(response);
                if (request.method.equals("DELETE") && mayHaveArrived && answer instanceof RunNotFoundException) {
                    return new Json("{}"); // The earlier request has deleted it.
                }
                if (status < 502 || status > 504) {
                    throw answer;
                }
                error = answer;
                // A proxy also answers 503 after it has lost the connection, so only the engine's own word counts.
                isRefused = status == 503
                        && answer instanceof FuseeException own
                        && own.recorded != null
                        && !(answer instanceof EngineStoppedException);
            } catch (ExecutionException | TimeoutException e) {
                error = e instanceof ExecutionException ? e.getCause() : e;
                isRefused = error instanceof ConnectException
                        || error instanceof HttpConnectTimeoutException
                        || error instanceof SSLHandshakeException;
            }
            long millisLeft = TimeUnit.NANOSECONDS.toMillis(request.deadline.nanosLeft());
            current.compareAndSet(index, (index + 1) % bases.size());
            if (error instanceof RuntimeException answer && request.isEndOfWait(answer)) {
                throw answer;
            }
            mayHaveArrived |= !isRefused && !request.method.equals("GET");
            failedAt = Objects.requireNonNullElseGet(failedAt, System::nanoTime);
            boolean isUntrusted = FuseeException.find(error, java.security.cert.CertificateException.class)
                    .isPresent();
            if (Duration.ofNanos(System.nanoTime() - failedAt).compareTo(retryFor) >= 0
                    || (isUntrusted && bases.size() == 1)) {
                throw mayHaveArrived
                        ? new OutcomeUnknownException(
                                "no engine answers (" + error + "); the call may have taken effect", null)
                        : new EngineException(
                                "no engine answers (" + error + "); check that it runs and serves the HTTP API", error);
            }
            Threads.pause(Math.min(delay, millisLeft));
        }
    }

    private RuntimeException errorOf(HttpResponse<Object> response) {
        try {
            return failures.ofAnswer(response.statusCode(), (Json) response.body());
        } catch (EngineException foreign) {
            return foreign;
        }
    }

    private HttpResponse<Object> exchange(String address, Request request, HttpResponse.BodyHandler<Object> handler)
            throws ExecutionException, TimeoutException {
        var builder = HttpRequest.newBuilder(URI.create(address))
                .version(HttpClient.Version.HTTP_1_1)
                .header("content-type", "application/json")
                .header("fusee-sdk", "java")
                .method(
                        request.method,
                        HttpRequest.BodyPublishers.ofString(request.body == null ? "" : request.body.text()));
        request.allHeaders().forEach(builder::header);
        if (!token.isEmpty()) {
            builder.header("authorization", "Bearer " + token);
        }
        long nanos = Math.min(SILENCE_MAX.toNanos(), request.deadline.nanosLeft());
        var response = client.sendAsync(builder.build(), handler);
        try {
            return response.get(nanos, TimeUnit.NANOSECONDS);
        } catch (InterruptedException e) {
            throw Threads.interrupted(e);
        } finally {
            if (!response.isDone()) {
                response.cancel(true);
            }
        }
    }

    @Override
    public Stream<Wire.StreamEntry> read(Run<?> run, String stream, long after, Duration timeout) {
        Request request = run.request("GET", "streams", stream)
                .waiting()
                .query("all_restarts", true)
                .query("after", after);
        var open = new AtomicReference<ServerEvents>();
        var isOver = new AtomicBoolean();
        Runnable close = () -> {
            isOver.set(true);
            Optional.ofNullable(open.get()).ifPresent(ServerEvents::close);
        };
        return Transport.<Wire.StreamEntry>paged(timeout, deadline -> {
                    if (isOver.get()) {
                        return null;
                    }
                    if (open.get() == null) {
                        open.set(connect(request.deadline(deadline)));
                    }
                    Map<String, String> event = open.get().next(deadline);
                    if (event.isEmpty()) { // After a broken response, the next request reports a lasting error.
                        open.set(null);
                        Threads.pause(Client.REPEAT_MILLIS);
                    }
                    request.headers.compute("last-event-id", (name, last) -> event.getOrDefault("id", last));
                    String kind = event.getOrDefault("event", "");
                    if (kind.equals("end")) {
                        close.run();
                    } else if (kind.equals("item") || kind.equals("restart")) {
                        var entry = new Json(event.get("data")).as(Wire.StreamEntry.class);
                        entry.restart = kind.equals("restart");
                        return List.of(entry);
                    }
                    return List.of();
                })
                .onClose(close);
    }

    private ServerEvents connect(Request request) {
        Object body = repeat(
                request,
                head -> head.statusCode() < 300
                                && head.headers()
                                        .firstValue("content-type")
                                        .orElse("")
                                        .startsWith("text/event-stream")
                        ? new ServerEvents()
                        : asJson(head));
        if (body instanceof ServerEvents events) {
            return events;
        }
        throw new EngineException("the answer is no stream of events, so it is not from Fusee", null);
    }
}
