/** An order sends an apology if its work takes over an hour, and waits on. */

import assert from "node:assert/strict";
import { step, workflow } from "fusee";
import type { Simulation } from "fusee/testing";

const apologize = step("apologize", (_order: string) => {});

const slowOrder = workflow(
  "slowOrder",
  async (ctx, packing: string) => {
    const work = ctx.sleep(packing).then(() => ctx.step("pack", () => "packed"));
    if (!(await Promise.race([work, ctx.sleep("1h")]))) await ctx.step(apologize, ctx.id);
    return work;
  },
  { stopOnCancel: true },
);

export const workflows = [slowOrder];

export async function check(sim: Simulation) {
  assert.equal(await sim.run(slowOrder, "quick", "5m"), "packed");
  assert.equal(await sim.run(slowOrder, "slow", "5h"), "packed");
  assert.deepEqual(
    (await sim.effects(apologize)).map((call) => call.input),
    ["slow"],
  );
}
