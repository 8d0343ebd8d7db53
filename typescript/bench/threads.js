/**
 * Compares two step threads with one, on steps that compute for 5 ms: node bench/threads.js
 *
 * It needs a built SDK and a quiet machine with at least two cores. Each trial runs 40 workflows of
 * 25 steps at once on a fresh directory, after a warm-up. The trials alternate. The exit code is 1
 * if the median gain is below 1.6.
 */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { isMainThread } from "node:worker_threads";
import { Engine, step, workflow } from "fusee";

const STEP_MS = 5;
const RUNS = 40;
const STEPS = 25;
const TRIALS = 5;
const GAIN_MIN = 1.6;

/** Does a fixed amount of work. Spinning on the clock would count the time without a core too. */
function compute(rounds) {
  let state = 1;
  for (let round = 0; round < rounds; round++) state = (Math.imul(state, 1664525) + round) | 0;
  return state;
}

export const computing = step("computing", compute, { thread: import.meta.url });
const chain = workflow("chain", async (ctx, { steps, rounds }) => {
  for (let done = 0; done < steps; done++) await ctx.step(computing, rounds);
});

/** Returns the rounds that take `STEP_MS` on this machine. */
function calibrate() {
  const rounds = 2_000_000;
  const times = Array.from({ length: 100 }, () => {
    const began = performance.now();
    compute(rounds);
    return performance.now() - began;
  });
  return Math.round((rounds * STEP_MS) / median(times));
}

function median(numbers) {
  return numbers.toSorted((a, b) => a - b)[numbers.length >> 1];
}

async function stepsPerSecond(threads, rounds) {
  const dir = mkdtempSync(join(tmpdir(), "fusee-bench-"));
  const engine = await Engine.open({ dir, workflows: [chain], threads });
  const burst = (name, input) =>
    Promise.all(Array.from({ length: RUNS }, (_, n) => engine.run(chain, `${name}-${n}`, input)));
  try {
    await burst("warm", { steps: 100, rounds: rounds >> 6 });
    const began = performance.now();
    await burst("timed", { steps: STEPS, rounds });
    return (RUNS * STEPS * 1000) / (performance.now() - began);
  } finally {
    await engine.close();
    rmSync(dir, { recursive: true });
  }
}

if (isMainThread) {
  const rounds = calibrate();
  const gains = [];
  for (let trial = 0; trial < TRIALS; trial++) {
    const [one, two] = [await stepsPerSecond(1, rounds), await stepsPerSecond(2, rounds)];
    console.log(`steps/s: ${one.toFixed(0)} with one thread, ${two.toFixed(0)} with two`);
    gains.push(two / one);
  }
  console.log(`median gain: ${median(gains).toFixed(2)}, and at least ${GAIN_MIN} is required`);
  process.exitCode = median(gains) >= GAIN_MIN ? 0 : 1;
}
