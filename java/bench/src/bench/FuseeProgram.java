package bench;

import com.fasterxml.jackson.databind.JsonNode;
import fusee.Context;
import fusee.Engine;
import fusee.Signal;
import fusee.Workflow;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Map;
import java.util.concurrent.Executors;
import java.util.concurrent.atomic.AtomicLong;
import java.util.stream.Stream;

/** Measures Fusee with default settings, standalone. */
final class FuseeProgram {
    private static final Workflow<Integer, Integer> CHAIN = Workflow.of("chain", Integer.class, Integer.class);
    private static final Workflow<Order.Size, Integer> ORDERS = Workflow.of("orders", Order.Size.class, Integer.class);
    private static final Workflow<Void, Void> WAITS = Workflow.of("waits", Void.class, Void.class);
    private static final Signal<Signal.Empty> WAKE = Signal.of("wake");
    private static final int STARTS_AT_ONCE = 100;

    // These count the starts, loads and evictions of waiting runs. A run can be loaded more than once.
    private static final AtomicLong STARTED = new AtomicLong();
    private static final AtomicLong LOADS = new AtomicLong();
    private static final AtomicLong EVICTED = new AtomicLong();

    private FuseeProgram() {}

    private static int chain(Context ctx, int length) {
        int steps = 0;
        for (int left = length; left > 0; steps++) {
            left = ctx.step("count_down", Trial::countDown, left);
        }
        return steps;
    }

    private static int orders(Context ctx, Order.Size size) {
        return Order.pass(size, order -> ctx.step("advance", Order::advance, order));
    }

    private static Void waits(Context ctx, Void unused) {
        LOADS.incrementAndGet();
        try {
            ctx.waitFor(WAKE);
            return null;
        } finally {
            EVICTED.incrementAndGet();
        }
    }

    /** Starts runs that wait for a signal, until there are so many. Returns the engine's count. */
    private static long fill(Engine engine, long total) throws InterruptedException {
        Runnable start = () -> {
            for (long number = STARTED.incrementAndGet(); number <= total; number = STARTED.incrementAndGet()) {
                engine.start(WAITS, "waits-" + number, null);
            }
        };
        var callers =
                Stream.generate(() -> new Thread(start)).limit(STARTS_AT_ONCE).toList();
        callers.forEach(Thread::start);
        for (Thread caller : callers) {
            caller.join();
        }
        STARTED.set(total);
        return engine.count("");
    }

    /** Collects all garbage. Returns the sizes in bytes, and how many runs are still loaded. */
    private static Map<String, Long> memory() throws IOException, InterruptedException {
        long loaded = Math.max(STARTED.get(), LOADS.get()) - EVICTED.get();
        System.gc();
        long heap = Runtime.getRuntime().totalMemory() - Runtime.getRuntime().freeMemory();
        long before;
        do { // The collector returns unused pages in the background.
            before = resident();
            Thread.sleep(500);
        } while (resident() < before);
        return Map.of("resident", resident(), "heap", heap, "loaded", loaded);
    }

    private static long resident() throws IOException {
        String status = Files.readString(Path.of("/proc/self/status"));
        return 1024 * Long.parseLong(status.replaceFirst("(?s).*VmRSS:\\s*(\\d+).*", "$1"));
    }

    public static void main(String[] args) throws Exception {
        JsonNode settings = Trial.begin(args);
        var command = settings.get("command").valueStream().map(JsonNode::asText);
        var callers = Executors.newCachedThreadPool(); // A start blocks its caller.
        try (Engine engine = Engine.builder()
                .directory(Path.of(settings.get("dir").asText()))
                .command(command.toArray(String[]::new))
                .workflow(CHAIN, FuseeProgram::chain)
                .workflow(ORDERS, FuseeProgram::orders)
                .workflow(WAITS, FuseeProgram::waits)
                .open()) {
            Trial.Run run = (id, steps) ->
                    callers.submit(() -> engine.start(CHAIN, id, steps).result());
            Trial.Method orders = Trial.orders((id, size) ->
                    callers.submit(() -> engine.start(ORDERS, id, size).result()));
            Trial.Method fill = request -> fill(engine, request.get(1).asLong());
            Trial.serve(
                    Map.of("burst", Trial.burst(run), "orders", orders, "fill", fill, "memory", request -> memory()));
        }
        callers.shutdown();
    }
}
