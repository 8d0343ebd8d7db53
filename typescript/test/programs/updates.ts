/** A cart takes items through an update, whose validator rejects bad ones. */

import assert from "node:assert/strict";
import { signal, UpdateRejected, update, workflow } from "fusee";
import type { Simulation } from "fusee/testing";

const add = update<number, number>("add");
const checkOut = signal("checkOut");

const cart = workflow(
  "cart",
  async (ctx) => {
    let total = 0;
    ctx.onUpdate(add, {
      validate(cents) {
        if (cents <= 0) throw new RangeError("a price must be positive");
      },
      handle: (cents) => (total += cents),
    });
    await ctx.waitFor(checkOut);
    return total;
  },
  { stopOnCancel: true },
);

export const workflows = [cart];

export async function check(sim: Simulation) {
  const run = await sim.start(cart, "cart-1");
  assert.equal(await run.update(add, 250), 250);
  await assert.rejects(run.update(add, -1), UpdateRejected);
  assert.equal(await run.update(add, 100), 350);
  await run.signal(checkOut);
  assert.equal(await run.result(), 350);
}
