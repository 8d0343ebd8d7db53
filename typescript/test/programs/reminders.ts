/** A workflow sends a reminder every day until the customer confirms. */

import assert from "node:assert/strict";
import { signal, step, workflow } from "fusee";
import type { Simulation } from "fusee/testing";

const confirmed = signal("confirmed");
const remind = step("remind", (_day: number) => {});

const signUp = workflow(
  "signUp",
  async (ctx) => {
    const confirmation = ctx.waitFor(confirmed).then(() => true);
    for (let day = 1; day <= 7; day++) {
      if (await Promise.race([confirmation, ctx.sleep("1d")])) return "confirmed";
      await ctx.step(remind, day);
    }
    return "abandoned";
  },
  { stopOnCancel: true },
);

export const workflows = [signUp];

export async function check(sim: Simulation) {
  const run = await sim.start(signUp, "ada");
  await sim.skip("60h");
  await run.signal(confirmed);
  assert.equal(await run.result(), "confirmed");
  assert.equal((await sim.effects(remind)).length, 2);
  assert.equal(await sim.run(signUp, "bob"), "abandoned");
}
