/** A cancelled run releases what it has acquired. */

import assert from "node:assert/strict";
import { step, WorkflowCancelled, workflow } from "fusee";
import type { Simulation } from "fusee/testing";

const startMachine = step("startMachine", () => "machine-1");
const stopMachine = step("stopMachine", (_machine: string) => {});

const sandbox = workflow(
  "sandbox",
  async (ctx) => {
    const machine = await ctx.shield(() => ctx.step(startMachine));
    try {
      await ctx.sleep("8h");
    } finally {
      await ctx.shield(() => ctx.step(stopMachine, machine));
    }
  },
  { stopOnCancel: true },
);

export const workflows = [sandbox];

export async function check(sim: Simulation) {
  const run = await sim.start(sandbox, "sandbox-1");
  await sim.skip("1h");
  await run.cancel();
  await assert.rejects(run.result(), WorkflowCancelled);
  assert.deepEqual(
    (await sim.effects(stopMachine)).map((call) => call.input),
    ["machine-1"],
  );
}
