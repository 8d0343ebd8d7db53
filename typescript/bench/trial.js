/**
 * The Node side of a trial of `bench.engines.typescript`: node trial.js DRIVER SETTINGS
 *
 * Each line of the input names a method of the driver, as bench/engines/sdk_trial.py describes.
 */

import { createInterface } from "node:readline";

const [name, settings] = process.argv.slice(2);
let stamps = [];
let lastRun = 0;

/** The step function of every engine. It returns how many steps its run has left. */
async function countDown(left) {
  stamps.push(performance.now() / 1000);
  return left - 1;
}

const { start } = await import(`./${name}.js`);
const driver = await start(JSON.parse(settings), countDown);

/** Starts runs at once, and waits for their results. */
async function burst(runs, input, run = driver.run) {
  stamps = [];
  const began = performance.now();
  const results = Array.from({ length: runs }, () => run(`run-${++lastRun}`, input));
  const counts = await Promise.all(results);
  const seconds = (performance.now() - began) / 1000;
  return { seconds, stamps, steps: counts.reduce((sum, count) => sum + count) };
}

const orders = (runs, steps, lines) => burst(runs, { steps, lines }, driver.runOrder);
const methods = { ...driver, burst, orders };
for await (const line of createInterface({ input: process.stdin })) {
  const [method, ...given] = JSON.parse(line);
  console.log(JSON.stringify(await methods[method](...given)));
}
await driver.close?.(); // The CPU time of a child that nobody waits for would count as foreign.
process.exit(0);
