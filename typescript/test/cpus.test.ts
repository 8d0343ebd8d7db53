import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { availableParallelism, tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { usableCpus } from "../src/steps/threads/cpus.js";

const all = availableParallelism();
const cases: [Record<string, string>, number][] = [
  [{}, all],
  [{ "cpu.max": "max 100000\n" }, all],
  [{ "cpu.max": "25000 100000\n" }, 1],
  [{ "cpu.max": "150000 100000\n" }, Math.min(all, 2)],
  [{ "cpu/cpu.cfs_quota_us": "-1\n", "cpu/cpu.cfs_period_us": "100000\n" }, all],
  [{ "cpu/cpu.cfs_quota_us": "100000\n", "cpu/cpu.cfs_period_us": "100000\n" }, 1],
];

for (const [files, expected] of cases) {
  test(`the default number of threads follows the quota ${JSON.stringify(files)}`, (t) => {
    const cgroup = mkdtempSync(join(tmpdir(), "fusee-cgroup-"));
    t.after(() => rmSync(cgroup, { recursive: true }));
    mkdirSync(join(cgroup, "cpu"));
    for (const [name, text] of Object.entries(files)) writeFileSync(join(cgroup, name), text);

    assert.equal(usableCpus(cgroup), expected);
  });
}
