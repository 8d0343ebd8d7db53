/** The recipes of the page on Temporal work with default settings, and across a crash. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { type TestContext, test } from "node:test";
import { Engine, type StepContext, step, WorkflowCancelled, workflow } from "fusee";
import { type Simulation, simulate } from "fusee/testing";
import * as recipes from "../build/manual/guide/from-temporal.js";
import { until } from "./support.js";

const { debouncer, dropMirror, manager, mirror, payment } = recipes;
const workflows = [debouncer, dropMirror, manager, mirror, payment];

/** Returns a function that takes the lines which the programs have printed since its last call. */
function output(t: TestContext): () => string[] {
  const lines: string[] = [];
  t.mock.method(console, "log", (line: string) => lines.push(line));
  return () => lines.splice(0);
}

function simulated(
  name: string,
  check: (sim: Simulation, printed: () => string[]) => Promise<void>,
) {
  test(name, (t) => simulate({ workflows, replays: 1 }, (sim) => check(sim, output(t))));
}

simulated("each failed attempt is reported once", async (sim, printed) => {
  const run = await sim.start(payment, "payment-1", 990);
  await sim.skip("1s");
  assert.deepEqual(printed(), ["payment/charge, attempt 1: Error: no answer"]);
  await sim.crash();
  assert.equal(await run.result(), "paid 990");
  assert.deepEqual(printed(), ["payment/charge, attempt 2: Error: no answer"]);
});

simulated("the debouncer syncs once after its last signal", async (sim, printed) => {
  await recipes.markChanged(sim, "thread");
  assert.equal(await sim.get(debouncer, "thread").result(), 1);
  assert.deepEqual(printed(), ["syncing"]);

  await recipes.markChanged(sim, "thread");
  await sim.skip("30s");
  await recipes.markChanged(sim, "thread");
  await sim.crash();
  await sim.skip("1m");
  assert.deepEqual(printed(), []);
  assert.equal(await sim.get(debouncer, "thread").result(), 1);
  assert.deepEqual(printed(), ["syncing"]);
});

simulated("the manager continues until it is stopped or cancelled", async (sim, printed) => {
  const run = await sim.start(manager, "manager-1", 1);
  await sim.skip("36h");
  await sim.crash();
  await sim.skip("1d");
  await sim.get(manager, "manager-1").signal(recipes.stop, undefined);
  assert.equal(await run.result(), 3);
  assert.deepEqual(printed(), ["day 1", "day 2", "day 3"]);

  const cancelled = await sim.start(manager, "manager-2", 1);
  await sim.skip("1h");
  await cancelled.cancel();
  await assert.rejects(cancelled.result(), WorkflowCancelled);
  assert.deepEqual(printed(), ["day 1"]);
});

simulated("the mirror returns the result of its child", async (sim, printed) => {
  const run = await sim.start(mirror, "mirror-1", "orders");
  await run.signal(recipes.deleted, undefined);
  await sim.skip("1m");
  await sim.crash();
  assert.equal(await run.result(), "dropped orders");
  assert.equal(await sim.get(dropMirror, "mirror-1-drop").result(), "dropped orders");
  assert.deepEqual(printed(), ["dropping orders"]);
});

/** Returns a workflow with a reported step that fails after `wait`, and the counts of its calls. */
function failingAfter(wait: (s: StepContext) => Promise<unknown>) {
  const calls = { begun: 0, ended: 0 };
  const { code } = recipes.reportedStep("wait", async (_: undefined, s) => {
    calls.begun++;
    await wait(s);
    throw new Error("stopped");
  });
  const counted = step("wait", async (_: undefined, s) => {
    try {
      await code?.(undefined, s);
    } finally {
      calls.ended++;
    }
  });
  return { calls, waiting: workflow("waiting", (ctx) => ctx.step(counted, undefined)) };
}

const IN_MEMORY = { dir: ":memory:" };

test("a stopped step is reported unless its process closes", async (t) => {
  const printed = output(t);
  const { calls, waiting } = failingAfter((s) => once(s.signal, "abort"));
  const settings = { drain: "1ms" };
  await using engine = await Engine.open({ ...IN_MEMORY, workflows: [waiting], settings });

  const run = await engine.start(waiting, "cancelled");
  await until(async () => calls.begun === 1);
  await run.cancel();
  await until(async () => calls.ended === 1);
  assert.deepEqual(printed(), ["waiting/wait, attempt 1: Error: stopped"]);

  await engine.start(waiting, "closed");
  await until(async () => calls.begun === 2);
  await engine.close();
  await until(async () => calls.ended === 2);
  assert.deepEqual(printed(), []);
});

test("a step that leaves during the drain is not reported", async (t) => {
  const printed = output(t);
  const { calls, waiting } = failingAfter((s) => until(async () => s.closing));
  const settings = { drain: "1m" };
  await using engine = await Engine.open({ ...IN_MEMORY, workflows: [waiting], settings });

  await engine.start(waiting, "closed");
  await until(async () => calls.begun === 1);
  await engine.close();
  await until(async () => calls.ended === 1);
  assert.deepEqual(printed(), []);
});
