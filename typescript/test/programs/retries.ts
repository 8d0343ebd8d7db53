/** A step is retried after an outage, but not after a declined card. */

import assert from "node:assert/strict";
import { NonRetryable, RetryAfter, registerError, step, workflow } from "fusee";
import type { Simulation } from "fusee/testing";

class Declined extends NonRetryable {}
registerError(Declined);

const charge = step(
  "charge",
  (card: string, s) => {
    if (card === "expired") throw new Declined(card);
    if (s.attempt === 1) throw new Error("the bank is down");
    if (s.attempt === 2) throw new RetryAfter("30s");
    return `paid in attempt ${s.attempt}`;
  },
  { retry: { attempts: 5 } },
);

const payment = workflow(
  "payment",
  async (ctx, card: string) => {
    try {
      return await ctx.step(charge, card);
    } catch (error) {
      if (error instanceof Declined) return "declined";
      throw error;
    }
  },
  { stopOnCancel: true },
);

export const workflows = [payment];

export async function check(sim: Simulation) {
  assert.equal(await sim.run(payment, "payment-1", "visa"), "paid in attempt 3");
  assert.equal(await sim.run(payment, "payment-2", "expired"), "declined");
}
