import { type Client, Engine, workflow } from "fusee";
import { charge, notify, reserve } from "./services.js";

// begin queues/define
const reports = { name: "reports", concurrency: 2, concurrencyPerKey: 1 };

export const report = workflow("report", (ctx, title: string) => ctx.step(notify, title));

export function openEngine(dir: string): Promise<Engine> {
  return Engine.open({ dir, workflows: [report], queues: [reports] });
}
// end queues/define

export async function enqueue(engine: Client, customer: string, title: string) {
  // begin queues/start
  await engine.start(report, `report-${title}`, title, { queue: "reports", queueKey: customer });
  // end queues/start
}

export async function enqueueUrgent(engine: Client) {
  // begin queues/priority
  await engine.start(report, "report-urgent", "urgent", { queue: "reports", priority: 5 });
  // end queues/priority
}

export async function slowDown(engine: Client) {
  // begin queues/change
  await engine.queues.pause("reports");
  await engine.queues.set("reports", { concurrency: 1 });
  await engine.queues.resume("reports");
  // end queues/change
}

export async function saveDraft(engine: Client, title: string) {
  // begin queues/debounce
  await engine.start(report, "report-draft", title, { debounce: "5s", debounceMax: "1m" });
  // end queues/debounce
}

// begin queues/limit
const warehouse = { name: "warehouse", size: 3 };

export const restock = workflow("restock", (ctx, item: string) =>
  ctx.step(reserve, item, { limits: [warehouse] }),
);
// end queues/limit

// begin queues/rate
const bank = { name: "bank", size: 60, per: "1m" };

export const bill = workflow("bill", (ctx, cents: number) =>
  ctx.step(charge, cents, { limits: [bank] }),
);
// end queues/rate
