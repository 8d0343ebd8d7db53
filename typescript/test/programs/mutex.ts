/** One run grants a lock to other runs, in the order of their requests. */

import assert from "node:assert/strict";
import { signal, step, workflow } from "fusee";
import type { Simulation } from "fusee/testing";

const [request, granted, release] = [
  signal<string>("request"),
  signal("granted"),
  signal("release"),
];
const note = step("note", (_text: string) => {});

const lock = workflow(
  "lock",
  async (ctx) => {
    for (;;) {
      const owner = await ctx.waitFor(request, { timeout: "1d" });
      if (owner === undefined) return;
      await ctx.external(owner).signal(granted);
      await ctx.waitFor(release, { timeout: "1h" });
    }
  },
  { stopOnCancel: true },
);

const migration = workflow(
  "migration",
  async (ctx) => {
    await ctx.external("lock").signal(request, ctx.id);
    await ctx.waitFor(granted);
    try {
      await ctx.step(note, "begin");
      await ctx.sleep("10m");
      await ctx.step(note, "end");
    } finally {
      await ctx.shield(() => ctx.external("lock").signal(release));
    }
  },
  { stopOnCancel: true },
);

export const workflows = [lock, migration];

export async function check(sim: Simulation) {
  await sim.start(lock, "lock");
  const runs = [await sim.start(migration, "a"), await sim.start(migration, "b")];
  for (const run of runs) await run.result();
  const notes = (await sim.effects(note)).map((call) => call.input);
  assert.deepEqual(notes, ["begin", "end", "begin", "end"]);
}
