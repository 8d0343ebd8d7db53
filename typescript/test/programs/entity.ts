/** An account lives through many runs. It lets its handlers finish before it continues as new. */

import assert from "node:assert/strict";
import { query, update, workflow } from "fusee";
import type { Simulation } from "fusee/testing";

const deposit = update<number, number>("deposit");
const balance = query<void, number>("balance");

const account = workflow(
  "account",
  async (ctx, cents: number): Promise<never> => {
    let deposits = 0;
    ctx.onQuery(balance, () => cents);
    ctx.onUpdate(deposit, {
      async handle(amount) {
        deposits += 1;
        await ctx.step("record", () => {});
        cents += amount;
        return cents;
      },
    });
    await ctx.condition(() => deposits >= 2);
    ctx.deferUpdates();
    await ctx.condition(() => ctx.runningUpdates === 0);
    return ctx.continueAsNew(cents);
  },
  { stopOnCancel: true },
);

export const workflows = [account];

export async function check(sim: Simulation) {
  await sim.start(account, "ada", 0);
  const run = sim.get(account, "ada");
  for (const amount of [1, 2, 3, 4, 5]) await run.update(deposit, amount);
  assert.equal(await run.query(balance), 15);
  assert.equal((await run.describe()).ordinal, 3);
}
