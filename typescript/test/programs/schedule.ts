/** A schedule starts a backup every hour. */

import assert from "node:assert/strict";
import { step, workflow } from "fusee";
import type { Simulation } from "fusee/testing";

const dump = step("dump", (_database: string) => {});
const backup = workflow("backup", (ctx, database: string) => ctx.step(dump, database), {
  stopOnCancel: true,
});

export const workflows = [backup];

export async function check(sim: Simulation) {
  await sim.schedules.put("hourly", { every: "1h" }, backup, "orders");
  await sim.skip("3h");
  await sim.schedules.delete("hourly");
  assert.equal((await sim.effects(dump)).length, 3);
}
