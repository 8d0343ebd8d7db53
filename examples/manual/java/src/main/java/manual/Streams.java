package manual;

import fusee.Client;
import fusee.Context;
import fusee.Retry;
import fusee.RunStream;
import fusee.Step;
import fusee.Workflow;

import java.io.IOException;
import java.util.ArrayList;
import java.util.function.Consumer;
import java.util.stream.Collectors;

class Streams {
    /** Stands for a language model, whose first answer breaks off. */
    static void askModel(String question, Consumer<String> onToken) throws IOException {
        onToken.accept("Take ");
        if (Step.current().attempt() == 1) {
            throw new IOException("no answer to " + question);
        }
        onToken.accept("the train.");
    }

    // begin streams/write
    static final RunStream<String> PROGRESS = RunStream.of("progress", String.class);
    static final Workflow<Void, Void> BOOKING = Workflow.of("booking", Void.class, Void.class);

    static Void booking(Context ctx, Void none) {
        ctx.write(PROGRESS, "charging");
        ctx.step("charge", Services::charge, 990);
        ctx.write(PROGRESS, "booked");
        return null;
    }
    // end streams/write

    static void follow(Client engine) {
        // begin streams/read
        engine.get(BOOKING, "booking-1")
                .read(PROGRESS, 0)
                .filter(entry -> !entry.isRestart())
                .forEach(item -> System.out.println(item.value()));
        // end streams/read
    }

    static void showLatest(Client engine) {
        // begin streams/latest
        System.out.println(engine.get(BOOKING, "booking-1").latest(PROGRESS));
        // end streams/latest
    }

    // begin streams/step
    static final RunStream<String> TOKENS = RunStream.of("tokens", String.class);
    static final Workflow<String, Void> CHAT = Workflow.of("chat", String.class, Void.class);

    static void answer(String question) throws IOException {
        Step step = Step.current();
        askModel(question, token -> step.write(TOKENS, token));
    }

    static Void chat(Context ctx, String question) {
        ctx.run("answer", Streams::answer, question, Retry.attempts(3));
        return null;
    }
    // end streams/step

    // begin streams/restarts
    static String readAnswer(Client engine) {
        var items = new ArrayList<RunStream.Entry<String>>();
        engine.get(CHAT, "chat-1").read(TOKENS, 0).forEach(entry -> {
            if (entry.isRestart()) {
                items.removeIf(entry::voids);
            } else {
                items.add(entry);
            }
        });
        return items.stream().map(RunStream.Entry::value).collect(Collectors.joining());
    }
    // end streams/restarts
}
