/** Counts the CPUs that this process may use. */

import { readFileSync } from "node:fs";
import { availableParallelism } from "node:os";
import { join } from "node:path";

/** The files with a container's quota and its period, for control groups of version 2 and 1. */
const QUOTA_FILES = [["cpu.max"], ["cpu/cpu.cfs_quota_us", "cpu/cpu.cfs_period_us"]];

/** Returns the number of CPUs, or the container's quota if that is less. */
export function usableCpus(cgroup = "/sys/fs/cgroup"): number {
  const cpus = availableParallelism();
  for (const names of QUOTA_FILES) {
    try {
      const text = names.map((name) => readFileSync(join(cgroup, name), "utf8")).join(" ");
      const [quota = 0, period = 0] = text.split(/\s+/).map(Number);
      if (quota > 0 && period > 0) return Math.min(cpus, Math.ceil(quota / period));
    } catch {
      // The system has no control groups of this version.
    }
  }
  return cpus;
}
