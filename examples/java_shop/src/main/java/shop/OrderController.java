package shop;

import fusee.Client;
import fusee.Engine;
import fusee.FuseeException;
import fusee.SignalOptions;
import fusee.StartOptions;
import fusee.errors.EngineException;
import fusee.errors.InputDiffersException;
import fusee.errors.RunNotFoundException;
import fusee.errors.TimedOutException;
import fusee.errors.WorkflowFinishedException;
import java.time.Duration;
import java.util.Map;
import org.springframework.http.HttpStatus;
import org.springframework.http.ProblemDetail;
import org.springframework.web.bind.annotation.ExceptionHandler;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.PathVariable;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RequestBody;
import org.springframework.web.bind.annotation.ResponseStatus;
import org.springframework.web.bind.annotation.RestController;
import org.springframework.web.server.ResponseStatusException;

/** The routes. Each request is safe to repeat, on any replica. */
@RestController
class OrderController {
    record Review(boolean agrees) {}

    private static final String ORDER_ID = "[\\w-]{1,64}";

    private final Engine engine;
    private final Client client;

    OrderController(Engine engine) {
        this.engine = engine;
        // A shutdown waits for open requests, so none may take long.
        this.client = engine.withCallTimeout(Duration.ofSeconds(20));
    }

    /** Answers once the order is on disk, in a group on a majority of the disks. */
    @PostMapping("/orders")
    @ResponseStatus(HttpStatus.ACCEPTED)
    Map<String, String> place(@RequestBody Checkout.Order order) {
        require(order.id() != null && order.id().matches(ORDER_ID), "id must match " + ORDER_ID);
        require(Catalogue.offers(order.sku(), order.currency()), "the sku or the currency is unknown");
        require(order.qty() >= 1 && order.qty() <= 1000, "qty must be between 1 and 1000");
        var run = client.start(Checkout.WORKFLOW, order.id(), order, new StartOptions().withRequestId(order.id()));
        if (run.inputDiffers()) {
            throw new ResponseStatusException(HttpStatus.CONFLICT, "another order has the ID " + order.id());
        }
        return Map.of("order", order.id());
    }

    @PostMapping("/orders/{id}/review")
    Map<String, Boolean> review(@PathVariable String id, @RequestBody Review review) {
        var run = client.get(Checkout.WORKFLOW, id);
        try {
            run.signal(Checkout.REVIEW, review.agrees(), new SignalOptions().withId("review"));
            return Map.of("taken", true);
        } catch (WorkflowFinishedException | InputDiffersException e) {
            return Map.of("taken", false);
        }
    }

    /** Waits until the order has finished. */
    @GetMapping("/orders/{id}")
    Checkout.Receipt receipt(@PathVariable String id) {
        return client.get(Checkout.WORKFLOW, id).result();
    }

    @GetMapping("/status")
    Map<String, Long> status() {
        return Map.of("hostPid", engine.hostPid());
    }

    /** The engine has stopped, or has not answered in time. The customer should try another replica. */
    @ExceptionHandler({EngineException.class, TimedOutException.class})
    ProblemDetail unavailable(FuseeException e) {
        return ProblemDetail.forStatusAndDetail(HttpStatus.SERVICE_UNAVAILABLE, e.getMessage());
    }

    @ExceptionHandler(RunNotFoundException.class)
    ProblemDetail notFound() {
        return ProblemDetail.forStatusAndDetail(HttpStatus.NOT_FOUND, "no such order");
    }

    private static void require(boolean condition, String problem) {
        if (!condition) {
            throw new ResponseStatusException(HttpStatus.BAD_REQUEST, problem);
        }
    }
}
