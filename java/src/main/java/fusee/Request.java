package fusee;

import static java.nio.charset.StandardCharsets.UTF_8;

import fusee.errors.OutcomeUnknownException;
import java.net.URLEncoder;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.StringJoiner;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/** A request of the HTTP API. */
final class Request {
    static final String LONG_WAIT = "20s";

    final String method;
    final Map<String, String> headers = new HashMap<>();
    Json body;
    String key; // It makes a POST safe to repeat.
    boolean waits; // The route waits for something, and a longer wait is a series of requests.
    Message direct; // The same request as a message that costs a host less.
    Deadline deadline; // If it is null, the client's timeout begins when the client first sends the request.

    private final String path;
    private final Map<String, Object> query = new LinkedHashMap<>();

    Request(String method, String... path) {
        this.method = method;
        this.path = Stream.of(path).map(part -> "/" + escaped(Json.name(part))).collect(Collectors.joining());
    }

    Request body(Object value) {
        body = value == null ? null : Json.of(value);
        return this;
    }

    Request reason(String reason) {
        return method.equals("DELETE") ? query("reason", reason) : body(new Message().put("reason", reason));
    }

    Request query(String name, Object value) {
        query.compute(name, (key, old) -> value);
        return this;
    }

    Request waiting() {
        waits = true;
        return this;
    }

    Request key(String id) {
        if (id != null && (id.isEmpty() || !isHeaderValue(id) || id.contains("\""))) {
            throw new IllegalArgumentException(
                    "the ID of a call must be printable ASCII without quotes, not \"" + id + "\"");
        }
        key = id;
        return this;
    }

    /** Takes the options that belong in no body out of the others. */
    Request takeDelivery(Message options) {
        return key((String) options.fields.remove("request_id"))
                .query("wait_for_worker", options.fields.remove("wait_for_worker"));
    }

    Request deadline(Deadline deadline) {
        this.deadline = deadline;
        return this;
    }

    /** Returns the path below /api/v1, with the query. */
    String target(String wait) {
        var text = new StringJoiner("&", path + "?", "").setEmptyValue(path);
        if (waits) {
            query("wait", wait);
        }
        query.forEach((name, value) -> text.add(name + "=" + escaped(value.toString())));
        return text.toString();
    }

    Map<String, String> allHeaders() {
        var all = new HashMap<>(headers);
        all.compute("idempotency-key", (name, old) -> key);
        return all;
    }

    /** Reports whether an engine has only answered that it has no outcome yet. */
    boolean isEndOfWait(RuntimeException error) {
        return waits && error instanceof OutcomeUnknownException unknown && ((FuseeException) unknown).recorded != null;
    }

    static boolean isHeaderValue(String text) {
        return text.equals(text.strip()) && text.chars().allMatch(c -> c >= ' ' && c <= '~');
    }

    private static String escaped(String text) {
        return URLEncoder.encode(text, UTF_8).replace("+", "%20");
    }
}
