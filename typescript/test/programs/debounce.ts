/** Several edits in a row start one run, which gets the last of them. */

import assert from "node:assert/strict";
import { step, workflow } from "fusee";
import type { Simulation } from "fusee/testing";

const index = step("index", (text: string) => text);
const reindex = workflow("reindex", (ctx, text: string) => ctx.step(index, text), {
  stopOnCancel: true,
});

export const workflows = [reindex];

export async function check(sim: Simulation) {
  for (const text of ["t", "te", "tea"])
    await sim.start(reindex, "page-1", text, { debounce: "10m" });
  assert.equal(await sim.get(reindex, "page-1").result(), "tea");
  assert.equal((await sim.effects(index)).length, 1);
}
