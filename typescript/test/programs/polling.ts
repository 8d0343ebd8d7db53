/** A workflow polls a service, and sleeps longer after each answer. */

import assert from "node:assert/strict";
import { step, workflow } from "fusee";
import type { Simulation } from "fusee/testing";

const isReady = step("isReady", (poll: number) => poll === 4, { readOnly: true });

const awaitExport = workflow(
  "awaitExport",
  async (ctx) => {
    let poll = 1;
    while (!(await ctx.step(isReady, poll))) await ctx.sleep(`${2 ** poll++}m`);
    return poll;
  },
  { stopOnCancel: true },
);

export const workflows = [awaitExport];

export async function check(sim: Simulation) {
  assert.equal(await sim.run(awaitExport, "export-1"), 4);
}
