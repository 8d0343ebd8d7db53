/** A long step reports its progress, and its next attempt resumes from there. */

import assert from "node:assert/strict";
import { step, workflow } from "fusee";
import type { Simulation } from "fusee/testing";

const copyRows = step(
  "copyRows",
  (count: number, s) => {
    const first = Number(s.details ?? 0);
    for (let row = first; row < count; row++) {
      if (row === 6 && s.attempt === 1) throw new Error("the connection is lost");
      s.heartbeat(row + 1);
    }
    return first > 0 ? "resumed" : "began again";
  },
  { heartbeat: "1m", retry: { attempts: 3 } },
);

const copy = workflow("copy", (ctx, count: number) => ctx.step(copyRows, count), {
  stopOnCancel: true,
});

export const workflows = [copy];

export async function check(sim: Simulation) {
  assert.equal(await sim.run(copy, "copy-1", 10), "resumed");
}
