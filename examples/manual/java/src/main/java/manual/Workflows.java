package manual;

import fusee.Client;
import fusee.Context;
import fusee.Engine;
import fusee.Propagator;
import fusee.Run;
import fusee.StartOptions;
import fusee.Workflow;
import fusee.errors.RunNotFoundException;
import fusee.errors.TimedOutException;
import fusee.errors.WorkflowCancelledException;
import fusee.errors.WorkflowFailedException;
import fusee.errors.WorkflowTerminatedException;
import fusee.errors.WorkflowTimedOutException;
import fusee.report.RunSummary;

import org.slf4j.MDC;

import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Map;

class Workflows {
    // begin workflows/define
    record Order(String item, int cents) {}

    static final Workflow<Order, String> CHECKOUT =
            Workflow.of("checkout", Order.class, String.class);

    static String checkout(Context ctx, Order order) {
        ctx.step("charge", Services::charge, order.cents());
        return ctx.step("ship", Services::ship, order.item());
    }
    // end workflows/define

    static void start(Path directory) {
        // begin workflows/start
        var builder = Engine.builder().directory(directory);
        try (Engine engine = builder.workflow(CHECKOUT, Workflows::checkout).open()) {
            Run<String> run = engine.start(CHECKOUT, "order-1", new Order("tea", 990));
            System.out.println(run.result());
        }
        // end workflows/start
    }

    // begin workflows/once
    static void placeOrder(Client engine, String orderId, Order order) {
        engine.start(CHECKOUT, orderId, order, new StartOptions().withRequestId(orderId));
    }
    // end workflows/once

    // begin workflows/result
    static String outcome(Client engine, String orderId) {
        try {
            return engine.get(CHECKOUT, orderId).result(Duration.ofSeconds(2));
        } catch (TimedOutException e) {
            return "in progress";
        } catch (WorkflowFailedException | WorkflowTimedOutException e) {
            return "failed";
        } catch (WorkflowCancelledException | WorkflowTerminatedException e) {
            return "stopped";
        } catch (RunNotFoundException e) {
            return "unknown";
        }
    }
    // end workflows/result

    // begin workflows/find
    static void orderFor(Client engine, String name, String orderId, Order order) {
        var options = new StartOptions().withSearch(Map.of("Customer", name));
        engine.start(CHECKOUT, orderId, order, options);
    }

    static List<String> ordersOf(Client engine, String name) {
        return engine.listMatching("workflow = 'checkout'", Map.of("Customer", name))
                .map(RunSummary::id)
                .toList();
    }
    // end workflows/find

    // begin workflows/continue
    static final Workflow<Integer, Void> SUBSCRIPTION =
            Workflow.of("subscription", Integer.class, Void.class);

    static Void subscription(Context ctx, int cents) {
        for (int month = 0; month < 12; month++) {
            ctx.step("charge", Services::charge, cents);
            ctx.sleep(Duration.ofDays(30));
        }
        return ctx.continueAsNew(SUBSCRIPTION, cents + 100);
    }
    // end workflows/continue

    // begin workflows/context
    /** Carries SLF4J's MDC, so that the log lines of a step name the tenant too. */
    static class MdcPropagator implements Propagator {
        @Override
        public Map<String, String> inject() {
            return MDC.getCopyOfContextMap();
        }

        @Override
        public AutoCloseable extract(Map<String, String> headers) {
            headers.forEach(MDC::put);
            return MDC::clear;
        }
    }

    static final Workflow<Void, String> GREET = Workflow.of("greet", Void.class, String.class);

    static String greet(Context ctx, Void none) {
        return ctx.step("greet", () -> "hello, " + MDC.get("tenant"));
    }

    static String greetTenant() {
        var builder = Engine.builder().inMemory().contextPropagator(new MdcPropagator());
        try (Engine engine = builder.workflow(GREET, Workflows::greet).open()) {
            MDC.put("tenant", "acme");
            return engine.start(GREET, "greeting-1", null).result(); // hello, acme
        }
    }
    // end workflows/context
}
