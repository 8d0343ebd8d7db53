/** Two versions of a workflow run side by side. */

import assert from "node:assert/strict";
import { workflow } from "fusee";
import type { Simulation } from "fusee/testing";

const first = workflow("price", (ctx, cents: number) => ctx.step("net", () => cents), {
  version: "1",
  stopOnCancel: true,
});

const second = workflow(
  "price",
  async (ctx, cents: number) => cents + (await ctx.step("tax", () => cents / 5)),
  { version: "2", stopOnCancel: true },
);

export const workflows = [first, second];

export async function check(sim: Simulation) {
  assert.equal(await sim.run(first, "price-1", 100), 100);
  assert.equal(await sim.run(second, "price-2", 100), 120);
}
