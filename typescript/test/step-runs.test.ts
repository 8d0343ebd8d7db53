/** The guide's step starts a run through its own engine. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { job, open, scan } from "../build/manual/guide/step-runs.js";

test("a step starts a run and knows its own ID", async (t) => {
  const engine = await open(":memory:");
  t.after(() => engine.close());
  assert.equal(await engine.run(scan, "acme/scan/1", "tea"), "enqueued by acme/scan/1");
  assert.equal(await engine.get(job, "job-tea").result(), "done with tea");
});
