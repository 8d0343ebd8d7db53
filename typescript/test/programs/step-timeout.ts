/** A workflow falls back on a default if a step worker takes too long. */

import assert from "node:assert/strict";
import { remoteStep, StepTimeout, workflow } from "fusee";
import type { Simulation } from "fusee/testing";

const recommend = remoteStep<string, string>("recommend", { pool: "models", timeout: "10m" });

const homePage = workflow(
  "homePage",
  async (ctx, customer: string) => {
    try {
      return await ctx.step(recommend, customer);
    } catch (error) {
      if (error instanceof StepTimeout) return "best sellers";
      throw error;
    }
  },
  { stopOnCancel: true },
);

export const workflows = [homePage];

export async function check(sim: Simulation) {
  sim.stub(recommend, async (customer) => {
    if (customer === "bob") await sim.skip("1h");
    return "tea";
  });
  assert.equal(await sim.run(homePage, "page-1", "ada"), "tea");
  assert.equal(await sim.run(homePage, "page-2", "bob"), "best sellers");
}
