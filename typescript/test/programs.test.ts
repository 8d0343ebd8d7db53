/** The ordinary programs in programs/ run with default settings, through crashes, without a hold or a warning. */

import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { type TestContext, test } from "node:test";
import { type AnyWorkflow, type Context, workflow } from "fusee";
import { type Simulation, simulate } from "fusee/testing";

interface Program {
  name: string;
  workflows: AnyWorkflow[];
  check(sim: Simulation): Promise<unknown>;
}

const ROUNDS = 2;

/** The seed adds crashes at other places, such as between two steps. */
function crashAfterEachStart(sim: Simulation): void {
  const start = sim.start.bind(sim);
  sim.start = async (...given) => {
    const run = await start(...given);
    await sim.crash();
    return run;
  };
}

/** Gives each program its own seeds, and so an empty machine. All share one host. */
async function runAll(t: TestContext, programs: Program[]): Promise<void> {
  const warnings: unknown[] = [];
  const note = (text: unknown) => void warnings.push(text);
  const mocks = [t.mock.method(console, "warn", note), t.mock.method(console, "error", note)];
  process.on("warning", note);
  const options = {
    workflows: programs.flatMap((program) => program.workflows),
    seeds: ROUNDS * programs.length,
    faults: { crash: 0.3, evict: 0.2 },
  };
  let current = "";
  try {
    await simulate(options, async (sim) => {
      const { name, check } = programs[sim.seed % programs.length] as Program;
      current = name;
      crashAfterEachStart(sim);
      await check(sim);
      for await (const run of sim.list()) assert.ok(!run.held, `${run.id} is held`);
      assert.deepEqual(warnings, []);
    });
    assert.deepEqual(warnings, []);
  } catch (cause) {
    throw new Error(`${current} fails: ${cause}\n${warnings.join("\n")}`, { cause });
  } finally {
    process.off("warning", note);
    for (const { mock } of mocks) mock.restore();
  }
}

test("correct programs run without a hold or a warning", async (t) => {
  const folder = new URL("programs/", import.meta.url);
  const programs = await Promise.all(
    readdirSync(folder).map(async (name) => ({ name, ...(await import(`${folder}${name}`)) })),
  );
  assert.ok(programs.length >= 30);
  await runAll(t, programs);
});

test("a wrong program fails that test, although its own check passes", async (t) => {
  const mistakes: [RegExp, (ctx: Context<void>) => Promise<unknown>][] = [
    [
      /is held.*unawaited-operation|unawaited-operation.*is held/s,
      async (ctx) => void ctx.sleep("1h"),
    ],
    [/stuck-run/, () => new Promise(() => {})],
  ];
  for (const [expected, code] of mistakes) {
    const wrong = workflow("wrong", code, { stopOnCancel: true });
    const check = (sim: Simulation) => sim.start(wrong, "wrong-1");
    await assert.rejects(runAll(t, [{ name: "wrong", workflows: [wrong], check }]), expected);
  }
});
