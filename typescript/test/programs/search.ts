/** A run publishes its stage as a search attribute, by which a client finds it. */

import assert from "node:assert/strict";
import { signal, workflow } from "fusee";
import type { Simulation } from "fusee/testing";

const solved = signal("solved");

const ticket = workflow(
  "ticket",
  async (ctx) => {
    ctx.setSearch({ Stage: "open" });
    if ((await ctx.waitFor(solved, { timeout: "4h" })) !== undefined) return;
    ctx.setSearch({ Stage: "escalated" });
    await ctx.waitFor(solved);
  },
  { stopOnCancel: true },
);

export const workflows = [ticket];

export async function check(sim: Simulation) {
  await sim.start(ticket, "ticket-1");
  await sim.skip("5h");
  await sim.start(ticket, "ticket-2");
  assert.equal(await sim.count("Stage = 'escalated'"), 1);
}
