/** A loop calls one step for each channel, as a closure that has captured that channel. */

import assert from "node:assert/strict";
import { workflow } from "fusee";
import type { Simulation } from "fusee/testing";

const channels = [
  { send: (text: string) => `mail: ${text}` },
  { send: (text: string) => `sms: ${text}` },
];

const announce = workflow(
  "announce",
  async (ctx, text: string) => {
    const receipts: string[] = [];
    for (const channel of channels)
      receipts.push(await ctx.step("notify", () => channel.send(text)));
    ctx.log.info("announced at %d", Date.now());
    return receipts;
  },
  { stopOnCancel: true },
);

export const workflows = [announce];

export async function check(sim: Simulation) {
  assert.deepEqual(await sim.run(announce, "news-1", "shipped"), ["mail: shipped", "sms: shipped"]);
}
