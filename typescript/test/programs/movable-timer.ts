/** A signal moves the time at which a run wakes. */

import assert from "node:assert/strict";
import { signal, workflow } from "fusee";
import type { Simulation } from "fusee/testing";

const moveTo = signal<Date>("moveTo");

const alarm = workflow(
  "alarm",
  async (ctx, time: Date) => {
    for (;;) {
      const moved = await ctx.race(() => [ctx.waitFor(moveTo), ctx.sleep(time)]);
      if (!moved) return ctx.now();
      time = moved;
    }
  },
  { stopOnCancel: true },
);

export const workflows = [alarm];

export async function check(sim: Simulation) {
  const now = await sim.now();
  const inDays = (days: number) => new Date(+now + days * 86_400_000);
  const run = await sim.start(alarm, "alarm-1", inDays(1));
  await run.signal(moveTo, inDays(3));
  assert.ok((await run.result()) >= inDays(3));
}
