package fusee;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.ByteArrayOutputStream;
import java.net.http.HttpResponse;
import java.nio.ByteBuffer;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Deque;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.Flow;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;

/**
 * The server-sent events of one response. It asks for more bytes only when its reader has taken all events. It ends
 * after a time limit, so neither a silent server nor a forgotten stream keeps a connection.
 */
final class ServerEvents implements HttpResponse.BodySubscriber<Object> {
    private final BlockingQueue<List<Map<String, String>>> arrived = new LinkedBlockingQueue<>();
    private final Deque<Map<String, String>> unread = new ArrayDeque<>();
    private final CompletableFuture<Object> subscribed = new CompletableFuture<>();
    private final CompletableFuture<Void> ended = new CompletableFuture<>();
    private final ByteArrayOutputStream line = new ByteArrayOutputStream();
    private Map<String, String> fields = new HashMap<>();
    private Flow.Subscription subscription;

    /** Returns the fields of the next complete event, or none at the end of the response. */
    Map<String, String> next(Deadline deadline) {
        try {
            while (unread.isEmpty()) {
                subscription.request(1);
                var events = arrived.poll(deadline.nanosLeft(), TimeUnit.NANOSECONDS);
                if (events == null) {
                    throw Deadline.timedOut();
                }
                unread.addAll(events);
            }
            return unread.remove();
        } catch (InterruptedException e) {
            close();
            throw Threads.interrupted(e);
        }
    }

    void close() {
        ended.complete(null);
    }

    @Override
    public CompletionStage<Object> getBody() {
        return subscribed;
    }

    @Override
    public void onSubscribe(Flow.Subscription subscription) {
        this.subscription = subscription;
        var _ = ended.orTimeout(HttpTransport.SILENCE_MAX.toSeconds(), TimeUnit.SECONDS)
                .whenComplete((none, error) -> {
                    arrived.add(List.of(Map.of()));
                    subscription.cancel();
                });
        subscribed.complete(this);
    }

    @Override
    public void onNext(List<ByteBuffer> buffers) {
        var events = new ArrayList<Map<String, String>>();
        for (ByteBuffer buffer : buffers) {
            while (buffer.hasRemaining()) {
                byte next = buffer.get();
                if (next != '\n') {
                    line.write(next);
                } else if (line.size() > 0) {
                    String[] parts = line.toString(UTF_8).split(": ", 2);
                    fields.put(parts[0], parts[parts.length - 1]);
                    line.reset();
                } else if (!fields.isEmpty()) {
                    events.add(fields);
                    fields = new HashMap<>();
                }
            }
        }
        arrived.add(events);
    }

    @Override
    public void onError(Throwable error) {
        close();
    }

    @Override
    public void onComplete() {
        close();
    }
}
