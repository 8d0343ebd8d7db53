/** A subscription begins a new run each month, so that its journal stays short. */

import assert from "node:assert/strict";
import { step, workflow } from "fusee";
import type { Simulation } from "fusee/testing";

const bill = step("bill", (_month: number) => {});

const subscription = workflow(
  "subscription",
  async (ctx, month: number): Promise<string> => {
    await ctx.step(bill, month);
    if (month === 3) return "ended";
    await ctx.sleep("30d");
    return ctx.continueAsNew(month + 1);
  },
  { stopOnCancel: true },
);

export const workflows = [subscription];

export async function check(sim: Simulation) {
  assert.equal(await sim.run(subscription, "ada", 1), "ended");
  assert.deepEqual(
    (await sim.effects(bill)).map((call) => call.input),
    [1, 2, 3],
  );
}
