/** A query reports the progress of a run, also after its end. */

import assert from "node:assert/strict";
import { query, workflow } from "fusee";
import type { Simulation } from "fusee/testing";

const stage = query<void, string>("stage");

const bread = workflow(
  "bread",
  async (ctx) => {
    let current = "rising";
    ctx.onQuery(stage, () => current);
    await ctx.sleep("2h");
    current = "baking";
    await ctx.sleep("1h");
    current = "done";
  },
  { stopOnCancel: true },
);

export const workflows = [bread];

export async function check(sim: Simulation) {
  const run = await sim.start(bread, "bread-1");
  assert.equal(await run.query(stage), "rising");
  await sim.skip("150m");
  assert.equal(await run.query(stage), "baking");
  await run.result();
  assert.equal(await run.query(stage), "done");
}
