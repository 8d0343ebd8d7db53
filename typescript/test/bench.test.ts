/** A smoke test of the benchmark's driver for Fusee. */

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { FUSEE, ROOT, temporaryDirectory } from "./support.js";

test("the benchmark's driver runs each step once, and counts the loaded runs", async (t) => {
  const program = fileURLToPath(new URL("typescript/bench/trial.js", ROOT));
  const settings = JSON.stringify({ dir: temporaryDirectory(t), command: FUSEE });
  const running = promisify(execFile)(process.execPath, [program, "fusee", settings]);
  running.child.stdin?.end('["burst", 40, 10]\n["fill", 3]\n["memory"]\n');
  const lines = (await running).stdout.trim().split("\n");
  const [burst, count, memory] = lines.map((line) => JSON.parse(line));

  assert.deepEqual([burst.steps, burst.stamps.length, count], [400, 400, 43]);
  assert.ok(memory.resident > memory.heap && memory.loaded <= 3, lines[2]);
});
