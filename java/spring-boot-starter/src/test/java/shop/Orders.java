package shop;

import fusee.Client;
import fusee.Engine;
import fusee.StartOptions;
import fusee.errors.EngineException;
import fusee.errors.TimedOutException;
import java.time.Duration;
import org.springframework.http.HttpStatus;
import org.springframework.web.bind.annotation.ExceptionHandler;
import org.springframework.web.bind.annotation.PathVariable;
import org.springframework.web.bind.annotation.PutMapping;
import org.springframework.web.bind.annotation.RequestParam;
import org.springframework.web.bind.annotation.ResponseStatus;
import org.springframework.web.bind.annotation.RestController;

@RestController
class Orders {
    private final Client client;

    Orders(Engine engine) {
        client = engine.withCallTimeout(Duration.ofSeconds(20));
    }

    @PutMapping("/orders/{id}")
    String place(@PathVariable String id, @RequestParam int cents) {
        var once = new StartOptions().withRequestId(id);
        return client.start(Checkout.WORKFLOW, id, cents, once).result();
    }

    @ExceptionHandler({TimedOutException.class, EngineException.class})
    @ResponseStatus(HttpStatus.SERVICE_UNAVAILABLE)
    void tryAgain() {}
}
