/** A queue runs one video at a time, and takes the urgent ones first. */

import assert from "node:assert/strict";
import { step, workflow } from "fusee";
import type { Simulation } from "fusee/testing";

const encode = step("encode", (_title: string) => {});

const video = workflow(
  "video",
  async (ctx, title: string) => {
    await ctx.sleep("10m");
    await ctx.step(encode, title);
  },
  { queue: { name: "videos", concurrency: 1 }, stopOnCancel: true },
);

export const workflows = [video];

export async function check(sim: Simulation) {
  await sim.start(video, "first", "first");
  const last = await sim.start(video, "usual", "usual");
  await sim.start(video, "urgent", "urgent", { priority: 1 });
  await last.result();
  const titles = (await sim.effects(encode)).map((call) => call.input);
  assert.deepEqual(titles, ["first", "urgent", "usual"]);
}
