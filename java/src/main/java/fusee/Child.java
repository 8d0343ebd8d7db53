package fusee;

import fusee.errors.StartException;
import fusee.errors.WorkflowException;
import java.util.function.Function;

/**
 * A run that workflow code has started. Its {@link #get} throws a {@link WorkflowException} if the run has no result, and
 * a {@link StartException} if the engine has refused the start. Waiting for a child that the code has cancelled throws
 * a {@link CancelledException}, which is no {@link FuseeException}.
 *
 * <pre>{@code
 * Child<String> child = ctx.startChild(CHECKOUT, ctx.info().id() + "-checkout", order);
 * String receipt = child.get();
 * }</pre>
 *
 * @param <T> the type of its result
 */
public final class Child<T> extends Task<T> {
    Child(Execution execution, Function<Wire.Event, T> reader) {
        super(execution, reader);
    }

    /** Waits until the child's start is durable. */
    public void awaitStart() {
        call(new Wire.ChildStartedCommand().child(id));
    }

    /** Sends the child a signal, once it has started. */
    public <V> void signal(Signal<V> signal, V value) {
        call(new Wire.SendCommand().child(id).name(signal.name()).value(signal.encode(execution, value)));
    }

    private void call(Message command) {
        execution.act();
        (id == 0 ? this : execution.begin(command)).await(); // Without an ID, a cancellation has prevented the start.
    }
}
