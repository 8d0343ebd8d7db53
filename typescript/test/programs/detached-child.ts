/** A child goes on after its parent has ended. */

import assert from "node:assert/strict";
import { workflow } from "fusee";
import type { Simulation } from "fusee/testing";

const survey = workflow(
  "survey",
  async (ctx, customer: string) => {
    await ctx.sleep("7d");
    return ctx.step("ask", () => `asked ${customer}`);
  },
  { stopOnCancel: true },
);

const purchase = workflow(
  "purchase",
  async (ctx, customer: string) => {
    await ctx.child(survey, `survey-${customer}`, customer, { closePolicy: "abandon" }).started();
    return "bought";
  },
  { stopOnCancel: true },
);

export const workflows = [purchase, survey];

export async function check(sim: Simulation) {
  assert.equal(await sim.run(purchase, "purchase-1", "ada"), "bought");
  assert.equal(await sim.get(survey, "survey-ada").result(), "asked ada");
}
