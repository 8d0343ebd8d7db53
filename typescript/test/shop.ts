/** A program that the tests kill. Usage: node shop.js DIR start|resume|drain */

import { setTimeout as sleep } from "node:timers/promises";
import { type Context, Engine, step, workflow } from "fusee";

const [dir, mode] = process.argv.slice(2);
let isClosing = false;

/** The steps of a batch end in the reverse order of their calls, unless they run again. */
function batch(ctx: Context, name: string, failing = -1): Promise<number>[] {
  return [0, 1, 2].map((index) =>
    ctx.step(name, async () => {
      console.log(`ran ${name}`);
      await sleep((2 - index) * 30);
      if (index === failing) throw new Error("down");
      return index;
    }),
  );
}

const charge = step("charge", async (_: void, s) => {
  console.log(`charging ${s.key}`);
  if (mode === "start") await sleep(1e6);
  while (mode === "drain" && !isClosing) await sleep(5);
  if (mode === "drain") console.log("drained");
});

const watch = step("watch", async (_: void, s) => {
  console.log("watching");
  while (mode !== "resume" && !s.closing) await sleep(5);
  isClosing = true;
});

const order = workflow("order", async (ctx) => {
  const seen: unknown[] = [ctx.now(), ctx.random(), ctx.uuid(), ctx.patched("fraud-check")];
  const noted = (steps: Promise<number>[]) =>
    steps.map((one) => one.finally(() => seen.push(steps.indexOf(one))));
  const [raced, any] = [noted(batch(ctx, "race")), noted(batch(ctx, "any", 2))];
  seen.push(
    await Promise.all([
      Promise.race(raced),
      Promise.any(any),
      Promise.all(raced),
      Promise.allSettled(any),
    ]).then(([first, success]) => [first, success]),
  );
  // Nobody awaits this rejection, which must not end the process.
  void (async () => ctx.sleep("never"))();
  await ctx.sleep("1ms");
  console.log(`seen ${JSON.stringify(seen)}`);
  await Promise.all([ctx.step(watch), ctx.step(charge)]);
});

const diagnostics = { "unawaited-failure": "warn" } as const;
const engine = await Engine.open({ dir, workflows: [order], diagnostics });
console.log(`host ${engine.hostPid}`);
await engine.run(order, "order-1", undefined, { requestId: "once" });
await engine.close();
