package bench;

import io.temporal.activity.ActivityInterface;
import io.temporal.activity.ActivityOptions;
import io.temporal.client.WorkflowClient;
import io.temporal.client.WorkflowClientOptions;
import io.temporal.client.WorkflowOptions;
import io.temporal.serviceclient.WorkflowServiceStubs;
import io.temporal.serviceclient.WorkflowServiceStubsOptions;
import io.temporal.worker.WorkerFactory;
import io.temporal.workflow.Workflow;
import io.temporal.workflow.WorkflowInterface;
import io.temporal.workflow.WorkflowMethod;
import java.time.Duration;
import java.util.Map;
import java.util.concurrent.Executors;

/** Measures Temporal as its client and its worker, with eager starts and eager activities. */
final class TemporalProgram {
    private static final String QUEUE = "bench";

    @ActivityInterface
    public interface Steps {
        int countDown(int left);
    }

    @WorkflowInterface
    public interface Chain {
        @WorkflowMethod
        int run(int length);
    }

    /** It uses ordinary activities, because a local one is not durable before the next begins. */
    public static final class ActivityChain implements Chain {
        @Override
        public int run(int length) {
            var options = ActivityOptions.newBuilder().setStartToCloseTimeout(Duration.ofMinutes(1));
            Steps activities = Workflow.newActivityStub(Steps.class, options.build());
            int steps = 0;
            for (int left = length; left > 0; steps++) {
                left = activities.countDown(left);
            }
            return steps;
        }
    }

    private static int runChain(WorkflowClient client, String id, int steps) {
        var options = WorkflowOptions.newBuilder()
                .setWorkflowId(id)
                .setTaskQueue(QUEUE)
                .setDisableEagerExecution(false);
        return client.newWorkflowStub(Chain.class, options.build()).run(steps);
    }

    public static void main(String[] args) throws Exception {
        String address = Trial.begin(args).get("address").asText();
        var target = WorkflowServiceStubsOptions.newBuilder().setTarget(address);
        // With a negative interval, the worker sends no reports about itself.
        var options = WorkflowClientOptions.newBuilder().setWorkerHeartbeatInterval(Duration.ofSeconds(-1));
        var client = WorkflowClient.newInstance(WorkflowServiceStubs.newServiceStubs(target.build()), options.build());
        var factory = WorkerFactory.newInstance(client);
        var worker = factory.newWorker(QUEUE);
        worker.registerWorkflowImplementationTypes(ActivityChain.class);
        worker.registerActivitiesImplementations((Steps) Trial::countDown);
        factory.start();

        var callers = Executors.newCachedThreadPool(); // A start blocks its caller.
        Trial.Run run = (id, steps) -> callers.submit(() -> runChain(client, id, steps));
        Trial.serve(Map.of("burst", Trial.burst(run)));
        System.exit(0);
    }
}
