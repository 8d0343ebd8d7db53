/** A workflow writes its progress to a stream, which a client follows. */

import assert from "node:assert/strict";
import { stream, workflow } from "fusee";
import type { Simulation } from "fusee/testing";

const progress = stream<string>("progress");

const build = workflow(
  "build",
  async (ctx, targets: string[]) => {
    for (const target of targets)
      ctx.write(progress, await ctx.step("make", () => `made ${target}`));
  },
  { stopOnCancel: true },
);

export const workflows = [build];

export async function check(sim: Simulation) {
  const run = await sim.start(build, "build-1", ["library", "manual"]);
  const lines: string[] = [];
  for await (const event of run.read(progress)) if (event.type === "item") lines.push(event.value);
  assert.deepEqual(lines, ["made library", "made manual"]);
}
