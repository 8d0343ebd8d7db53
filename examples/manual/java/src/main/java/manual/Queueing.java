package manual;

import fusee.Client;
import fusee.Context;
import fusee.Engine;
import fusee.Limit;
import fusee.RunQueue;
import fusee.StartOptions;
import fusee.Workflow;

import java.nio.file.Path;
import java.time.Duration;

class Queueing {
    // begin queues/define
    static final RunQueue REPORTS =
            RunQueue.of("reports").withConcurrency(2).withConcurrencyPerKey(1);
    static final Workflow<String, Void> REPORT = Workflow.of("report", String.class, Void.class);

    static Void report(Context ctx, String title) {
        ctx.run("notify", Services::send, title);
        return null;
    }

    static Engine openEngine(Path directory) {
        return Engine.builder()
                .directory(directory)
                .workflow(REPORT, Queueing::report)
                .queue(REPORTS)
                .open();
    }
    // end queues/define

    static void enqueue(Client engine, String customer, String title) {
        // begin queues/start
        var queued = new StartOptions().withQueue("reports").withQueueKey(customer);
        engine.start(REPORT, "report-" + title, title, queued);
        // end queues/start
    }

    static void enqueueUrgent(Client engine) {
        // begin queues/priority
        var urgent = new StartOptions().withQueue("reports").withPriority(5);
        engine.start(REPORT, "report-urgent", "urgent", urgent);
        // end queues/priority
    }

    static void slowDown(Client engine) {
        // begin queues/change
        engine.queues().pause("reports", "the database is slow");
        engine.queues().set(RunQueue.of("reports").withConcurrency(1), "the database is slow");
        engine.queues().resume("reports", "one at a time");
        // end queues/change
    }

    static void saveDraft(Client engine, String title) {
        // begin queues/debounce
        var debounced = new StartOptions()
                .withDebounce(Duration.ofSeconds(5))
                .withDebounceMax(Duration.ofMinutes(1));
        engine.start(REPORT, "report-draft", title, debounced);
        // end queues/debounce
    }

    // begin queues/limit
    static final Limit WAREHOUSE = Limit.of("warehouse", 3);
    static final Workflow<String, Void> RESTOCK = Workflow.of("restock", String.class, Void.class);

    static Void restock(Context ctx, String item) {
        ctx.run("reserve", Services::reserve, item, WAREHOUSE);
        return null;
    }
    // end queues/limit

    // begin queues/rate
    static final Limit BANK = Limit.of("bank", 60).withPer(Duration.ofMinutes(1));
    static final Workflow<Integer, String> BILL = Workflow.of("bill", Integer.class, String.class);

    static String bill(Context ctx, int cents) {
        return ctx.step("charge", Services::charge, cents, BANK);
    }
    // end queues/rate
}
