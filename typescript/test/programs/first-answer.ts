/** A workflow asks two suppliers, takes the first answer, and cancels the other request. */

import assert from "node:assert/strict";
import { type Context, workflow } from "fusee";
import type { Simulation } from "fusee/testing";

async function ask(ctx: Context, supplier: string, delay: string): Promise<string> {
  await ctx.sleep(delay);
  return ctx.step("quote", () => supplier);
}

const tender = workflow(
  "tender",
  (ctx) => ctx.race(() => [ask(ctx, "far", "2h"), ask(ctx, "near", "1h")]),
  { stopOnCancel: true },
);

export const workflows = [tender];

export async function check(sim: Simulation) {
  assert.equal(await sim.run(tender, "tender-1"), "near");
}
