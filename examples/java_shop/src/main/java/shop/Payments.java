package shop;

import fusee.Step;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.stereotype.Component;
import org.springframework.web.client.HttpClientErrorException;
import org.springframework.web.client.RestClient;

/** The client of the payment service. Each call returns the service's ID for its effect. */
@Component
class Payments {
    /** The amount to charge for an order. */
    record Payment(String order, long cents, String currency) {}

    /** The charge to capture or to refund. */
    record Settlement(String order, String charge) {}

    record Answer(String id) {}

    private final RestClient http;

    Payments(@Value("${checkout.payments.url}") String url) {
        // The service needs a Content-Length, which Spring sends only for a buffered body.
        http = RestClient.builder()
                .baseUrl(url)
                .bufferContent((uri, method) -> true)
                .build();
    }

    String charge(Payment payment) {
        return post("/charge", payment);
    }

    String capture(Settlement paid) {
        return post("/capture", paid);
    }

    String refund(Settlement paid) {
        return post("/refund", paid);
    }

    private String post(String path, Object document) {
        // Every attempt of a step has the same key, also after a crash, so the money moves once.
        var request =
                http.post().uri(path).header("Idempotency-Key", Step.current().key());
        try {
            Answer answer = request.body(document).retrieve().requiredBody(Answer.class);
            return answer.id();
        } catch (HttpClientErrorException e) {
            throw Step.nonRetryable(e);
        }
    }
}
