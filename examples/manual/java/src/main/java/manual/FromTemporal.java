package manual;

import fusee.Client;
import fusee.Context;
import fusee.Retry;
import fusee.Reuse;
import fusee.Signal;
import fusee.StartOptions;
import fusee.Step;
import fusee.Task;
import fusee.Workflow;

import java.io.IOException;
import java.time.Duration;
import java.util.concurrent.atomic.AtomicBoolean;

class FromTemporal {
    static final Workflow<Integer, String> PAYMENT =
            Workflow.of("payment", Integer.class, String.class);
    static final Workflow<Void, Integer> DEBOUNCER =
            Workflow.of("debouncer", Void.class, Integer.class);
    static final Workflow<Integer, Integer> MANAGER =
            Workflow.of("manager", Integer.class, Integer.class);
    static final Workflow<String, String> MIRROR =
            Workflow.of("mirror", String.class, String.class);
    static final Workflow<String, String> DROP_MIRROR =
            Workflow.of("drop_mirror", String.class, String.class);

    /** Stands for the function of Sentry that reports an error. */
    static void capture(Exception error, String workflow, String step, int attempt) {
        System.out.println(
                workflow + "/" + step + ", attempt " + attempt + ": " + error.getMessage());
    }

    static String callBank(int cents) throws IOException {
        if (Step.current().attempt() < 3) {
            throw new IOException("no answer");
        }
        return "paid " + cents;
    }

    // begin from-temporal/reports
    static <I, O> Step.Function<I, O> reported(
            Class<I> inputType, Class<O> resultType, Step.Function<I, O> function) {
        return Step.typed(inputType, resultType, input -> {
            try {
                return function.apply(input);
            } catch (Exception e) {
                Step step = Step.current();
                boolean isClosing = step.isDraining()
                        || step.cancelReason().orElse(null) == Step.CancelReason.SHUTDOWN;
                if (!isClosing) {
                    capture(e, step.workflow(), step.name(), step.attempt());
                }
                throw e;
            }
        });
    }

    static String payment(Context ctx, int cents) {
        var charge = reported(Integer.class, String.class, FromTemporal::callBank);
        var retry = Retry.attempts(3).withInitial(Duration.ofSeconds(10));
        return ctx.step("charge", charge, cents, retry);
    }
    // end from-temporal/reports

    // begin from-temporal/debounce
    static final Signal<Signal.Empty> CHANGED = Signal.of("changed");

    static int debouncer(Context ctx, Void none) {
        var isDirty = new AtomicBoolean();
        ctx.onSignal(CHANGED, _ -> isDirty.set(true));
        ctx.sleep(Duration.ZERO); // The handler gets the signal of the start here.
        int syncs = 0;
        while (isDirty.getAndSet(false)) {
            ctx.sleep(Duration.ofMinutes(1));
            if (!isDirty.get()) {
                ctx.run("notify", Services::send, "syncing");
                syncs++;
            }
        }
        return syncs;
    }

    static void markChanged(Client engine, String id) {
        var options = new StartOptions().withReuse(Reuse.ALLOW);
        engine.signalWithStart(DEBOUNCER, id, null, CHANGED, Signal.Empty.VALUE, options);
    }
    // end from-temporal/debounce

    // begin from-temporal/fork
    static final Signal<Signal.Empty> STOP = Signal.of("stop");

    static int manager(Context ctx, int day) {
        Task<Integer> work = ctx.fork(() -> {
            ctx.run("notify", Services::send, "day " + day);
            ctx.sleep(Duration.ofDays(1));
            return day + 1;
        });
        Task<Signal.Empty> stop = ctx.startWait(STOP);
        if (ctx.race(work, stop).equals(stop)) {
            return day;
        }
        return ctx.continueAsNew(MANAGER, work.get());
    }
    // end from-temporal/fork

    static String dropMirror(Context ctx, String table) {
        ctx.sleep(Duration.ofHours(1));
        ctx.run("notify", Services::send, "dropping " + table);
        return "dropped " + table;
    }

    // begin from-temporal/another
    static final Signal<Signal.Empty> DELETED = Signal.of("deleted");

    static String mirror(Context ctx, String table) {
        ctx.waitFor(DELETED);
        return ctx.child(DROP_MIRROR, ctx.info().id() + "-drop", table);
    }
    // end from-temporal/another
}
