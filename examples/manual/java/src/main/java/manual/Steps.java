package manual;

import fusee.Context;
import fusee.NonRetryable;
import fusee.Retry;
import fusee.Step;
import fusee.StepOptions;
import fusee.Task;
import fusee.Workflow;
import fusee.errors.RetriesExhaustedException;

import tools.jackson.core.type.TypeReference;

import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicInteger;

class Steps {
    /** Stands for the client of a payment service. It loses one answer for each outage. */
    static class Bank {
        final AtomicInteger outages = new AtomicInteger();
        final Map<String, Integer> payments = new ConcurrentHashMap<>();

        String charge(int cents, String idempotencyKey) throws IOException {
            payments.put(idempotencyKey, cents);
            if (outages.getAndDecrement() > 0) {
                throw new IOException("the bank does not answer");
            }
            return "payment-" + cents;
        }
    }

    static final Bank bank = new Bank();

    // begin steps/key
    static String charge(int cents) throws IOException {
        String idempotencyKey = Step.current().key();
        return bank.charge(cents, idempotencyKey);
    }
    // end steps/key

    // begin steps/retry
    static final Workflow<Integer, String> PAY = Workflow.of("pay", Integer.class, String.class);

    static String pay(Context ctx, int cents) {
        var retry =
                Retry.attempts(5).withInitial(Duration.ofSeconds(1)).withMax(Duration.ofMinutes(1));
        var options = new StepOptions().withRetry(retry).withTimeout(Duration.ofSeconds(30));
        try {
            return ctx.step("charge", Steps::charge, cents, options);
        } catch (RetriesExhaustedException e) {
            return "needs attention";
        }
    }
    // end steps/retry

    // begin steps/errors
    static class Declined extends RuntimeException implements NonRetryable {
        Declined(String reason) {
            super(reason);
        }
    }

    static String authorize(int cents) {
        if (cents > 50_000) {
            throw new Declined("over the card's limit");
        }
        return "authorized";
    }

    static final Workflow<Integer, String> DEPOSIT =
            Workflow.of("deposit", Integer.class, String.class);

    static String deposit(Context ctx, int cents) {
        try {
            return ctx.step("authorize", Steps::authorize, cents, Retry.attempts(5));
        } catch (Declined e) {
            return "declined";
        }
    }
    // end steps/errors

    // begin steps/parallel
    static final Workflow<Void, Integer> TOTAL = Workflow.of("total", Void.class, Integer.class);

    static int total(Context ctx, Void none) {
        Task<Integer> tea = ctx.startStep("price", Services::price, "tea");
        Task<Integer> milk = ctx.startStep("price", Services::price, "milk");
        return tea.get() + milk.get();
    }
    // end steps/parallel

    // begin steps/map
    static final Workflow<List<String>, List<String>> SHIP_ALL =
            Workflow.of("ship_all", new TypeReference<>() {}, new TypeReference<>() {});

    static List<String> shipAll(Context ctx, List<String> items) {
        return ctx.map(items, 8, item -> ctx.step("ship", Services::ship, item));
    }
    // end steps/map

    static void importPage(int page) throws IOException {
        if (page == 2 && Step.current().attempt() == 1) {
            throw new IOException("the database does not answer");
        }
        System.out.println("importing " + page);
    }

    // begin steps/heartbeat
    static int importPages(int count) throws IOException {
        Step step = Step.current();
        for (int page = step.lastHeartbeat(Integer.class).orElse(0); page < count; page++) {
            importPage(page);
            step.heartbeat(page + 1);
        }
        return count;
    }

    static final Workflow<Integer, Integer> CATALOG =
            Workflow.of("catalog", Integer.class, Integer.class);

    static int catalog(Context ctx, int count) {
        var watched = new StepOptions().withHeartbeat(Duration.ofSeconds(30));
        return ctx.step("import_pages", Steps::importPages, count, watched, Retry.attempts(3));
    }
    // end steps/heartbeat
}
