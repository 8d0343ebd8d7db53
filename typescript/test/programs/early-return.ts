/** A caller gets the authorization of a transfer at once, while the run goes on to settle it. */

import assert from "node:assert/strict";
import { update, workflow } from "fusee";
import type { Simulation } from "fusee/testing";

const authorization = update<void, string>("authorization");

const transfer = workflow(
  "transfer",
  async (ctx, cents: number) => {
    let code = "";
    ctx.onUpdate(authorization, {
      async handle() {
        await ctx.condition(() => code !== "");
        return code;
      },
    });
    code = await ctx.step("authorize", () => `ok-${cents}`);
    await ctx.sleep("1d");
    return ctx.step("settle", () => "settled");
  },
  { stopOnCancel: true },
);

export const workflows = [transfer];

export async function check(sim: Simulation) {
  const { run, result } = await sim.updateWithStart(transfer, "transfer-1", 990, authorization);
  assert.equal(result, "ok-990");
  assert.equal(await run.result(), "settled");
}
