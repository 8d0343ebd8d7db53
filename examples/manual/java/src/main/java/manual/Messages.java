package manual;

import fusee.Client;
import fusee.Completion;
import fusee.CompletionOptions;
import fusee.Context;
import fusee.Query;
import fusee.Reuse;
import fusee.Signal;
import fusee.SignalOptions;
import fusee.StartOptions;
import fusee.Update;
import fusee.Workflow;
import fusee.errors.UpdateRejectedException;

import tools.jackson.core.type.TypeReference;

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.Function;

class Messages {
    // begin messages/wait
    static final Signal<Boolean> APPROVED = Signal.of("approved", Boolean.class);
    static final Workflow<Void, String> EXPENSE = Workflow.of("expense", Void.class, String.class);

    static String expense(Context ctx, Void none) {
        Optional<Boolean> answer = ctx.waitFor(APPROVED, Duration.ofDays(3));
        return answer.map(isApproved -> isApproved ? "paid" : "rejected").orElse("expired");
    }
    // end messages/wait

    static void approve(Client engine) {
        // begin messages/send
        var once = new SignalOptions().withId("click-1");
        engine.get(EXPENSE, "expense-1").signal(APPROVED, true, once);
        // end messages/send
    }

    // begin messages/handler
    static final Signal<String> ADDED = Signal.of("added", String.class);
    static final Workflow<Void, List<String>> BATCH =
            Workflow.of("batch", new TypeReference<>() {}, new TypeReference<>() {});

    static List<String> batch(Context ctx, Void none) {
        var items = new ArrayList<String>();
        ctx.onSignal(ADDED, items::add);
        ctx.await(() -> items.size() >= 3);
        return items;
    }
    // end messages/handler

    static void add(Client engine, String item) {
        // begin messages/with-start
        var options = new StartOptions().withReuse(Reuse.ALLOW);
        engine.signalWithStart(BATCH, "batch-1", null, ADDED, item, options);
        // end messages/with-start
    }

    // begin messages/query
    static final Query<Void, String> STAGE = Query.of("stage", Void.class, String.class);
    static final Workflow<Void, Void> DELIVERY = Workflow.of("delivery", Void.class, Void.class);

    static Void delivery(Context ctx, Void none) {
        var current = new AtomicReference<>("on its way");
        ctx.onQuery(STAGE, () -> current.get());
        ctx.sleep(Duration.ofDays(2));
        current.set("delivered");
        return null;
    }

    static String track(Client engine) {
        return engine.get(DELIVERY, "delivery-1").query(STAGE);
    }
    // end messages/query

    // begin messages/update
    static final Update<String, Integer> ADD_ITEM =
            Update.of("addItem", String.class, Integer.class);
    static final Workflow<Void, List<String>> CART =
            Workflow.of("cart", new TypeReference<>() {}, new TypeReference<>() {});

    static List<String> cart(Context ctx, Void none) {
        var items = new ArrayList<String>();
        Function<String, Integer> add = item -> {
            ctx.run("reserve", Services::reserve, item);
            items.add(item);
            return items.size();
        };
        ctx.onUpdate(ADD_ITEM, add, item -> !item.isEmpty());
        ctx.sleep(Duration.ofHours(1));
        ctx.await(ctx::handlersDone);
        return items;
    }

    static String addToCart(Client engine, String item) {
        try {
            return engine.get(CART, "cart-1").update(ADD_ITEM, item) + " in the cart";
        } catch (UpdateRejectedException e) {
            return "rejected";
        }
    }
    // end messages/update

    // begin messages/token
    static final Workflow<Void, Boolean> SIGNUP = Workflow.of("signup", Void.class, Boolean.class);

    static void ask(Completion completion) {
        Services.send("https://shop.example/confirm/" + completion.token());
    }

    static boolean signup(Context ctx, Void none) {
        var options = new CompletionOptions().withTimeout(Duration.ofDays(3));
        return ctx.awaitCompletion("confirmation", Boolean.class, Messages::ask, options);
    }

    static void confirm(Client engine, String token) {
        engine.complete(token, true);
    }
    // end messages/token
}
