/** A parent starts a child for each parcel, and handles the failure of one. */

import assert from "node:assert/strict";
import { WorkflowFailed, workflow } from "fusee";
import type { Simulation } from "fusee/testing";

const parcel = workflow(
  "parcel",
  async (ctx, item: string) => {
    if (item === "piano") throw new Error("too heavy");
    return ctx.step("ship", () => `${item} shipped`);
  },
  { stopOnCancel: true },
);

const delivery = workflow(
  "delivery",
  (ctx, items: string[]) =>
    ctx.map(items, async (item) => {
      try {
        return await ctx.child(parcel, `${ctx.id}-${item}`, item);
      } catch (error) {
        if (!(error instanceof WorkflowFailed)) throw error;
        return `${item} stays`;
      }
    }),
  { stopOnCancel: true },
);

export const workflows = [delivery, parcel];

export async function check(sim: Simulation) {
  const results = await sim.run(delivery, "delivery-1", ["tea", "piano"]);
  assert.deepEqual(results, ["tea shipped", "piano stays"]);
}
