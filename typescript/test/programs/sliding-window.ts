/** A batch keeps three children running, and starts the next one whenever one ends. */

import assert from "node:assert/strict";
import { workflow } from "fusee";
import type { Simulation } from "fusee/testing";

const record = workflow(
  "record",
  async (ctx, number: number) => {
    await ctx.sleep(`${number % 3}m`);
    return number;
  },
  { stopOnCancel: true },
);

const batch = workflow(
  "batch",
  async (ctx, count: number) => {
    const window = new Set<Promise<unknown>>();
    let sum = 0;
    for (let number = 1; number <= count; number++) {
      if (window.size === 3) await Promise.race(window);
      const done = ctx.child(record, `${ctx.id}-${number}`, number).then((result) => {
        sum += result;
        window.delete(done);
      });
      window.add(done);
    }
    await Promise.all(window);
    return sum;
  },
  { stopOnCancel: true },
);

export const workflows = [batch, record];

export async function check(sim: Simulation) {
  assert.equal(await sim.run(batch, "batch-1", 7), 28);
}
