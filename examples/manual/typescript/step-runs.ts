import { Engine, type StepContext, step, workflow } from "fusee";

// begin steps/run-id
const workflowId = (s: StepContext) => s.key.split("/").slice(0, -2).join("/");
// end steps/run-id

export const job = workflow("job", async (_, item: string) => `done with ${item}`);

export const scan = workflow("scan", (ctx, item: string) => ctx.step(enqueue, item));

// begin steps/start-runs
let engine: Engine;

const enqueue = step("enqueue", async (item: string, s) => {
  await engine.start(job, `job-${item}`, item, { requestId: s.key });
  return `enqueued by ${workflowId(s)}`;
});

export async function open(dir: string) {
  engine = await Engine.open({ dir, workflows: [scan, job] });
  return engine;
}
// end steps/start-runs
