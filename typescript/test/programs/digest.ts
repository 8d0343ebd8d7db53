/** The first event starts a run, which collects events until none comes for an hour. */

import assert from "node:assert/strict";
import { signal, workflow } from "fusee";
import type { Simulation } from "fusee/testing";

const event = signal<string>("event");

const digest = workflow(
  "digest",
  async (ctx) => {
    const events: string[] = [];
    for (;;) {
      const next = await ctx.waitFor(event, { timeout: "1h" });
      if (next === undefined) return ctx.step("send", () => events.join(", "));
      events.push(next);
    }
  },
  { stopOnCancel: true },
);

export const workflows = [digest];

export async function check(sim: Simulation) {
  for (const text of ["liked", "shared"])
    await sim.signalWithStart(digest, "ada", undefined, event, text);
  assert.equal(await sim.get(digest, "ada").result(), "liked, shared");
}
