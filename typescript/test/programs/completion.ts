/** A workflow hands a token to another system, which completes it later. */

import assert from "node:assert/strict";
import { workflow } from "fusee";
import type { Simulation } from "fusee/testing";

const outbox = new Map<string, string>();

const contract = workflow(
  "contract",
  async (ctx) => {
    const signer = await ctx.awaitCompletion<string>(
      "sign",
      ({ token }) => outbox.set(ctx.id, token),
      { timeout: "7d" },
    );
    return `signed by ${signer}`;
  },
  { stopOnCancel: true },
);

export const workflows = [contract];

export async function check(sim: Simulation) {
  const run = await sim.start(contract, "contract-1");
  await sim.skip("1d");
  await sim.complete(outbox.get(run.id) ?? "", "Ada");
  assert.equal(await run.result(), "signed by Ada");
}
