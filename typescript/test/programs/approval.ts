/** An expense waits three days for a decision. */

import assert from "node:assert/strict";
import { signal, workflow } from "fusee";
import type { Simulation } from "fusee/testing";

const decision = signal<{ isApproved: boolean }>("decision");

const expense = workflow(
  "expense",
  async (ctx, cents: number) => {
    const answer = await ctx.waitFor(decision, { timeout: "3d" });
    if (answer === undefined) return "expired";
    return answer.isApproved ? ctx.step("pay", () => `paid ${cents}`) : "rejected";
  },
  { stopOnCancel: true },
);

export const workflows = [expense];

export async function check(sim: Simulation) {
  const run = await sim.start(expense, "expense-1", 990);
  await run.signal(decision, { isApproved: true });
  assert.equal(await run.result(), "paid 990");
  assert.equal(await sim.run(expense, "expense-2", 990), "expired");
}
