package fusee;

import fusee.errors.EngineStoppedException;
import java.time.Duration;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.atomic.AtomicReference;
import java.util.stream.Stream;

/** The transport through a host's pipe. Each open call has a waiting thread, which bounds their number. */
final class HostCalls implements Transport {
    /** How long a test must be silent before its simulation moves the clock. */
    private static final int IDLE_MILLIS = 3;

    private final Session session;
    private final Map<Long, CompletableFuture<Wire.HostMessage>> open = new ConcurrentHashMap<>();
    private final AtomicLong activity = new AtomicLong();
    private volatile boolean hasEnded;

    HostCalls(Session session) {
        this.session = session;
    }

    Wire.HostMessage ask(Message question) {
        return ask(question, Deadline.NONE, new CompletableFuture<>());
    }

    /** Returns the answer, or null if another thread completes the future with that. */
    private Wire.HostMessage ask(Message question, Deadline deadline, CompletableFuture<Wire.HostMessage> future) {
        Execution.refuseClientCall();
        long nanos = deadline.nanosLeft();
        long id = activity.incrementAndGet();

        open.put(id, future);
        try {
            if (hasEnded) {
                throw session.stopped();
            }
            write(question.put("id", id), deadline);
            Wire.HostMessage answer = future.get(nanos, TimeUnit.NANOSECONDS);
            if (answer == null) {
                write(new Wire.AbortMessage().id(id), deadline);
                return null;
            }
            if (answer.type.equals("page") || Integer.parseInt(answer.status) < 300) {
                return answer;
            }
            RuntimeException error = session.setup.failures().ofAnswer(Integer.parseInt(answer.status), answer.body);
            if (error instanceof EngineStoppedException) { // A calling step must run again, whatever it makes of this.
                Step.find()
                        .map(step -> step.running)
                        .filter(attempt -> attempt.session == session)
                        .ifPresent(attempt -> attempt.hasSeenClosing = true);
            }
            throw error;
        } catch (InterruptedException | TimeoutException e) {
            write(new Wire.AbortMessage().id(id), deadline);
            throw e instanceof InterruptedException interruption
                    ? Threads.interrupted(interruption)
                    : Deadline.timedOut();
        } catch (ExecutionException e) {
            throw session.stopped();
        } finally {
            open.remove(id);
            activity.incrementAndGet();
        }
    }

    /** A write blocks if the host hangs and its pipe is full, so a caller with a deadline leaves it to another thread. */
    private void write(Message message, Deadline deadline) {
        session.host.queue(message);
        if (deadline.isFinite()) {
            session.threads.pool.execute(session.host::flush);
        } else {
            session.host.flush();
        }
    }

    void receive(Wire.HostMessage answer) {
        Optional.ofNullable(open.get(answer.id)).ifPresent(future -> future.complete(answer));
    }

    void end() {
        hasEnded = true;
        open.values().forEach(future -> future.completeExceptionally(session.stopped()));
    }

    /** Lets a simulation move its clock, once no call has begun or ended for a moment. */
    void answerIdle() {
        long seen = activity.get();
        session.threads.later(IDLE_MILLIS, () -> {
            if (seen == activity.get()) {
                session.host.send(new Wire.WaitingMessage());
            } else {
                answerIdle();
            }
        });
    }

    @Override
    public Json send(Request request) {
        Message message = request.direct;
        if (message == null) {
            message = new Wire.CallMessage()
                    .method(request.method)
                    .path(request.target(Request.LONG_WAIT))
                    .headers(request.allHeaders())
                    .body(request.body);
        } else if (message instanceof Wire.StartMessage start) {
            start.key(request.key).trace(request.headers).fits(fits(start));
        }
        return ask(message, request.deadline, new CompletableFuture<>()).body;
    }

    /** Reports whether each version of a workflow takes the input of a start as it is. The host then need not ask. */
    private boolean fits(Wire.StartMessage start) {
        var input = (Json) start.fields.get("input");
        try {
            for (Definition<?, ?> definition : session.turns.workflows) {
                Workflow<?, ?> workflow = definition.workflow();
                if (workflow.name().equals(start.fields.get("workflow"))
                        && !Codec.takesAnything(workflow.input)
                        && !Objects.equals(input, definition.check(session.setup.codec(), input))) {
                    return false;
                }
            }
            return true;
        } catch (RuntimeException | LinkageError | AssertionError | StackOverflowError e) {
            return false; // The host asks for the check, and reports its error.
        }
    }

    @Override
    public Stream<Wire.StreamEntry> read(Run<?> run, String stream, long after, Duration timeout) {
        var from = new Wire.ReadMessage()
                .workflowId(run.id()).stream(stream).after(after).allRestarts(true);
        from.put("ordinal", run.ordinalOrNull());
        var isOver = new AtomicBoolean();
        var next = new AtomicReference<>(new CompletableFuture<Wire.HostMessage>());
        Stream<Wire.StreamEntry> entries = Transport.paged(timeout, deadline -> {
            next.set(new CompletableFuture<>());
            Wire.HostMessage page = isOver.get() ? null : ask(from, deadline, next.get());
            if (page == null) {
                return null;
            }
            from.ordinal(page.ordinal).after(page.after);
            isOver.compareAndSet(false, page.status != null && !page.status.isEmpty());
            return page.entries;
        });
        return entries.onClose(() -> {
            isOver.set(true);
            next.get().complete(null);
        });
    }
}
