package fusee.programs;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import fusee.Context;
import fusee.Engine;
import fusee.Retry;
import fusee.TestEngine;
import fusee.Workflow;
import fusee.errors.WorkflowFailedException;
import java.util.ArrayDeque;
import java.util.List;

/** A saga books a trip, and undoes the earlier bookings if a later one fails. */
final class Saga implements Program {
    static final Workflow<Void, Void> TRIP = Workflow.of("trip", Void.class, Void.class);

    static Void trip(Context ctx, Void none) {
        var bookings = new ArrayDeque<String>();
        try {
            for (String part : List.of("flight", "hotel", "car")) {
                bookings.push(ctx.shield(() -> ctx.step("book", Saga::book, part)));
            }
            return null;
        } catch (RuntimeException e) {
            ctx.shield(
                    () -> bookings.forEach(booking -> ctx.run("cancel", Services::call, booking, Retry.attempts(10))));
            throw e;
        }
    }

    static String book(String part) {
        if (part.equals("car")) {
            throw new IllegalStateException("no car is left");
        }
        return part + "-1";
    }

    @Override
    public void register(Engine.Builder builder) {
        builder.workflow(TRIP, Saga::trip);
    }

    @Override
    public void check(TestEngine engine) {
        assertThrows(WorkflowFailedException.class, engine.start(TRIP, "trip-1", null)::result);
        assertEquals(List.of("hotel-1", "flight-1"), engine.effects("cancel", String.class));
    }
}
