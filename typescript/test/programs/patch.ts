/** A patch gives new runs another step, and leaves the old one to the runs that have passed it. */

import assert from "node:assert/strict";
import { workflow } from "fusee";
import type { Simulation } from "fusee/testing";

const notice = workflow(
  "notice",
  async (ctx) => {
    const channel = ctx.patched("by-sms")
      ? await ctx.step("sms", () => "sms")
      : await ctx.step("letter", () => "letter");
    await ctx.sleep("1d");
    return channel;
  },
  { stopOnCancel: true },
);

export const workflows = [notice];

export async function check(sim: Simulation) {
  assert.equal(await sim.run(notice, "notice-1"), "sms");
}
