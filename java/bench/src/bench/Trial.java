package bench;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.Future;
import java.util.function.BiFunction;

/**
 * The Java side of a trial of {@code python -m bench.engines.java}.
 *
 * <p>Each engine has a program of its own. bench/engines/sdk_trial.py describes what it must answer.
 */
final class Trial {
    /** Starts a chain of so many steps. The result is the number that the workflow has counted. */
    interface Run {
        Future<Integer> start(String id, int steps);
    }

    /** Answers a request, which is an array of the method's name and its arguments. */
    interface Method {
        Object answer(JsonNode request) throws Exception;
    }

    private static final ObjectMapper JSON = new ObjectMapper();
    private static final PrintStream ANSWERS = System.out;
    private static final Queue<Double> STAMPS = new ConcurrentLinkedQueue<>();
    private static final long BEGAN = System.nanoTime();
    private static int nextRun;

    private Trial() {}

    /** Prepares the process, and returns the settings in its argument. Call this first. */
    static JsonNode begin(String[] args) throws IOException {
        if (args.length != 1) {
            throw new IllegalArgumentException("run `python -m bench.engines.java`, which starts this program");
        }
        System.setOut(System.err); // A library's log must not mix with the answers.
        Thread.currentThread().setUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            System.exit(1); // An SDK's threads would keep the process alive.
        });
        return JSON.readTree(args[0]);
    }

    /** The step function of every engine. It returns how many steps its run has left. */
    static int countDown(int left) {
        STAMPS.add(seconds());
        return left - 1;
    }

    /** Returns the method that starts runs at once and waits for their results. */
    static Method burst(Run run) {
        return request -> {
            STAMPS.clear();
            double start = seconds();
            List<Future<Integer>> results = new ArrayList<>();
            while (results.size() < request.get(1).asInt()) {
                results.add(run.start("run-" + nextRun++, request.get(2).asInt()));
            }
            int steps = 0;
            for (Future<Integer> result : results) {
                steps += result.get();
            }
            return Map.of("seconds", seconds() - start, "stamps", STAMPS, "steps", steps);
        };
    }

    /** Returns a method like {@link #burst}, whose third argument is the number of lines of an order. */
    static Method orders(BiFunction<String, Order.Size, Future<Integer>> run) {
        return request -> {
            int lines = request.get(3).asInt();
            Run ofSize = (id, steps) -> run.apply(id, new Order.Size(steps, lines));
            return burst(ofSize).answer(request);
        };
    }

    /** Answers requests until the input ends. */
    static void serve(Map<String, Method> methods) throws Exception {
        var lines = new BufferedReader(new InputStreamReader(System.in, UTF_8));
        for (String line = lines.readLine(); line != null; line = lines.readLine()) {
            JsonNode request = JSON.readTree(line);
            Object answer = methods.get(request.get(0).asText()).answer(request);
            ANSWERS.println(JSON.writeValueAsString(answer));
        }
    }

    private static double seconds() {
        return (System.nanoTime() - BEGAN) / 1e9;
    }
}
