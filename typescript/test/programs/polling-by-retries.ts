/** A retry policy polls a service once a minute, and keeps the journal short. */

import assert from "node:assert/strict";
import { step, workflow } from "fusee";
import type { Simulation } from "fusee/testing";

const fetchReport = step(
  "fetchReport",
  (_: void, s) => {
    if (s.attempt < 4) throw new Error("the report is not ready");
    return "report.pdf";
  },
  { retry: { attempts: null, initial: "1m", factor: 1 } },
);

const report = workflow("report", (ctx) => ctx.step(fetchReport), { stopOnCancel: true });

export const workflows = [report];

export async function check(sim: Simulation) {
  assert.equal(await sim.run(report, "report-1"), "report.pdf");
}
