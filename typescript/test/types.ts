/** Tests of the types. The compiler runs them: each expected error must occur, and no other. */

import {
  type Client,
  type Context,
  pythonWorkflow,
  query,
  remoteStep,
  type Schema,
  signal,
  step,
  stream,
  update,
  workflow,
} from "fusee";

type Same<A, B> =
  (<T>() => T extends A ? 1 : 2) extends <T>() => T extends B ? 1 : 2 ? true : false;
declare function is<Expected>(): <Actual>(
  value: Actual,
  ...none: Same<Actual, Expected> extends true ? [] : [never]
) => void;
declare const skuSchema: Schema<{ sku: string }>;

const charge = step("charge", async (cents: number, s) => `${s.key}: ${cents}`);
const ping = step("ping", () => 1);
const render = remoteStep<string, number>("render", { pool: "node" });
const review = signal<boolean>("review");
const wake = signal("wake");
const checked = signal("checked", { schema: skuSchema });
const total = query<void, number>("total");
const add = update<{ sku: string }, number>("add");
const tokens = stream<string>("tokens");
const idle = workflow("idle", async () => {});
const helper = (ctx: Context) => ctx.step(ping);

const shop = workflow("shop", async (ctx, order: { cents: number }) => {
  is<string>()(await ctx.step(charge, order.cents));
  is<number>()(await ctx.step(render, "a"));
  is<number>()(await helper(ctx));
  is<number>()(await ctx.step("inline", (s) => s.attempt));
  is<boolean>()(await ctx.waitFor(review));
  is<boolean | undefined>()(await ctx.waitFor(review, { timeout: "1d" }));
  is<{ sku: string }>()(await ctx.waitFor(checked));
  is<void>()(await ctx.child(idle, "a"));
  is<boolean | number>()(await ctx.race(() => [ctx.waitFor(review), ctx.step(ping)]));
  ctx.onSignal(review, (value) => is<boolean>()(value));
  ctx.onUpdate(add, { validate: (item) => is<string>()(item.sku), handle: async () => 1 });
  ctx.onQuery("cart", () => [order]);
  ctx.onUpdate("addItem", {
    validate: (item) => (item.qty > 0 ? undefined : "quantity must be positive"),
    handle: async (item) => item.qty,
  });
  ctx.onUpdate("rename", { validate(_: string) {}, handle: (name) => is<string>()(name) });
  is<string[]>()(await ctx.map([1, 2], (cents) => ctx.step(charge, cents), { concurrency: 2 }));
  // @ts-expect-error: a validator returns a reason or nothing.
  ctx.onUpdate("add", { validate: (count: number) => count > 0, handle() {} });
  // @ts-expect-error: the helper notices a wrong type.
  is<number>()("a");
  // @ts-expect-error: the input has the wrong type.
  ctx.step(charge, "1");
  // @ts-expect-error: the input is missing.
  ctx.step(charge);
  // @ts-expect-error: a duration needs a unit.
  ctx.sleep(1000);
  // @ts-expect-error: a query is no signal.
  ctx.waitFor(total);
  // @ts-expect-error: the answer has the wrong type.
  ctx.onQuery(total, () => "1");
  // @ts-expect-error: a query handler cannot wait.
  ctx.onQuery(total, async () => 1);
  // @ts-expect-error: the result has the wrong type.
  ctx.onUpdate(add, { handle: () => "1" });
  // @ts-expect-error: the item has the wrong type.
  ctx.write(tokens, 1);
  // @ts-expect-error: the next run's input has the wrong type.
  if (order.cents < 0) return ctx.continueAsNew({ cents: "1" });
  if (order.cents > 9) return ctx.continueAsNew({ cents: 1 });
  return [order.cents];
});

export async function calls(client: Client): Promise<void> {
  const run = await client.start(shop, "a", { cents: 1 }, { reuse: "allow" });
  is<number[]>()(await run.result());
  is<number[]>()(await client.get(shop, "a").result());
  is<unknown>()(await client.get("a").result());
  is<number>()(await run.query(total));
  is<number>()(await run.update(add, { sku: "tea" }));
  is<string>()(await run.latest(tokens));
  is<string>()(await client.run(pythonWorkflow<{ a: number }, string>("py"), "a", { a: 1 }));
  for await (const event of run.read(tokens)) if (event.type === "item") is<string>()(event.value);
  await run.signal(wake);
  await client.start(idle, "a");
  // @ts-expect-error: a field is missing.
  await client.start(shop, "a", {});
  // @ts-expect-error: the input is missing.
  await client.start(shop, "a");
  // @ts-expect-error: there is no such policy.
  await client.start(shop, "a", { cents: 1 }, { reuse: "sometimes" });
  // @ts-expect-error: the value has the wrong type.
  await run.signal(review, "yes");
  // @ts-expect-error: the value is missing.
  await run.signal(review);
  // @ts-expect-error: the input has the wrong type.
  await run.update(add, { sku: 1 });
  // @ts-expect-error: the input has the wrong type.
  await client.schedules.put("nightly", { cron: "0 2 * * *" }, shop, 1);
}
