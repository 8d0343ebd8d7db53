/** Fusee with default settings, standalone. */

import { Session } from "node:inspector/promises";
import { Engine, signal, step, workflow } from "fusee";
import { advanceWith, passOrder } from "./order.js";

const STARTS_AT_ONCE = 100;
const WATCHED_RUNS = 1000;
const wake = signal("wake");

export async function start({ dir, command }, countDown) {
  const counted = step("count_down", countDown);
  const chain = workflow("chain", async (ctx, first) => {
    let steps = 0;
    for (let left = first; left > 0; steps++) left = await ctx.step(counted, left);
    return steps;
  });

  const advance = step("advance", advanceWith(countDown));
  const orders = workflow("orders", (ctx, size) =>
    passOrder(size, (order) => ctx.step(advance, order)),
  );

  // The host parks runs in the order of their starts, so it is enough to watch the newest.
  const newest = [];
  let waiting = 0;
  const waits = workflow("waits", async (ctx) => {
    if (newest.push(new WeakRef(ctx)) > WATCHED_RUNS) newest.shift();
    await ctx.waitFor(wake);
  });

  const engine = await Engine.open({ dir, command, workflows: [chain, orders, waits] });
  const inspector = new Session(); // It opens no port.
  return {
    run: (id, steps) => engine.run(chain, id, steps),
    runOrder: (id, size) => engine.run(orders, id, size),
    close: () => engine.close(),

    /** Starts runs that wait for a signal, until there are so many. Returns the engine's count. */
    async fill(total) {
      const starter = async () => {
        while (waiting < total) await engine.start(waits, `waits-${++waiting}`);
      };
      await Promise.all(Array.from({ length: STARTS_AT_ONCE }, starter));
      return engine.count();
    },

    /** Collects all garbage. Returns the memory, and how many watched runs are still in it. */
    async memory() {
      inspector.connect();
      await inspector.post("HeapProfiler.collectGarbage");
      inspector.disconnect();
      const { rss, heapUsed } = process.memoryUsage();
      const loaded = newest.filter((context) => context.deref()).length;
      return { resident: rss, heap: heapUsed, loaded };
    },
  };
}
