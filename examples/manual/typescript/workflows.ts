import { AsyncLocalStorage } from "node:async_hooks";
import {
  type Client,
  type ContextPropagator,
  Engine,
  RunNotFound,
  WorkflowCancelled,
  WorkflowFailed,
  WorkflowTerminated,
  WorkflowTimedOut,
  workflow,
} from "fusee";
import { charge, ship } from "./services.js";

// begin workflows/define
interface Order {
  item: string;
  cents: number;
}

export const checkout = workflow(
  "checkout",
  async (ctx, order: Order) => {
    await ctx.step(charge, order.cents);
    return ctx.step(ship, order.item);
  },
  { stopOnCancel: true }, // Give this to every workflow. Shorter examples leave it out.
);
// end workflows/define

export async function start(dir: string) {
  // begin workflows/start
  const engine = await Engine.open({ dir, workflows: [checkout] });
  const run = await engine.start(checkout, "order-1", { item: "tea", cents: 990 });
  console.log(await run.result());
  await engine.close();
  // end workflows/start
}

// begin workflows/once
export async function placeOrder(engine: Client, orderId: string, order: Order) {
  await engine.start(checkout, orderId, order, { requestId: orderId });
}
// end workflows/once

// begin workflows/result
export async function outcome(engine: Client, orderId: string): Promise<string> {
  const signal = AbortSignal.timeout(2000);
  try {
    return await engine.get(checkout, orderId).result({ signal });
  } catch (error) {
    if (error instanceof WorkflowFailed || error instanceof WorkflowTimedOut) return "failed";
    if (error instanceof WorkflowCancelled || error instanceof WorkflowTerminated) return "stopped";
    if (error instanceof RunNotFound) return "unknown";
    if (signal.aborted) return "in progress";
    throw error;
  }
}
// end workflows/result

// begin workflows/find
export async function orderFor(engine: Client, name: string, orderId: string, order: Order) {
  await engine.start(checkout, orderId, order, { search: { Customer: name } });
}

export async function ordersOf(engine: Client, name: string): Promise<string[]> {
  const ids: string[] = [];
  for await (const row of engine.list("workflow = 'checkout'", { match: { Customer: name } })) {
    ids.push(row.id);
  }
  return ids;
}
// end workflows/find

// begin workflows/continue
export const subscription = workflow("subscription", async (ctx, cents: number) => {
  for (let month = 0; month < 12; month++) {
    await ctx.step(charge, cents);
    await ctx.sleep("30d");
  }
  return ctx.continueAsNew(cents + 100);
});
// end workflows/continue

// begin workflows/context
const tenant = new AsyncLocalStorage<string | undefined>();

const contextPropagator: ContextPropagator = {
  inject: () => ({ tenant: tenant.getStore() }),
  extract: (headers, attempt) => tenant.run(headers.tenant, attempt),
};

const greet = workflow("greet", (ctx) => ctx.step("greet", () => `hello, ${tenant.getStore()}`));

export async function greetTenant(): Promise<string> {
  await using engine = await Engine.open({
    dir: ":memory:",
    workflows: [greet],
    contextPropagator,
  });
  return await tenant.run("acme", () => engine.run(greet, "greeting-1")); // hello, acme
}
// end workflows/context
