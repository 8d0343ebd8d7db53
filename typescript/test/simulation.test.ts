/** `simulate` finds deliberate bugs, repeats its seeds, and passes correct workflows. */

import assert from "node:assert/strict";
import { scrypt } from "node:crypto";
import { readFile } from "node:fs/promises";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { remoteStep, signal, step, stream, update, workflow } from "fusee";
import { type SimulateOptions, type Simulation, SimulationFailed, simulate } from "fusee/testing";
import { z } from "zod";
import { all, causeOf } from "./support.js";

const DAY_MS = 86_400_000;
const faults = { crash: 0.3, flushFail: 0.03, evict: 0.2 };
const charge = step("charge", (amount: number) => amount, { timeout: "1h" });
const render = remoteStep<number, string>("render", { pool: "pdf" });
const approve = signal("approve");
const later = update<number, number>("later");
const news = stream<string>("news");

const pay = workflow("pay", (ctx, amount: number) => ctx.step(charge, amount));
const bill = workflow("bill", (ctx) => ctx.step(render, 1));
const split = workflow("split", (ctx) =>
  Promise.all([1, 2, 3].map(() => ctx.step(charge, ctx.random()))),
);
const review = workflow("review", async (ctx) => {
  ctx.onUpdate(later, {
    handle: async (value) => {
      await ctx.sleep("30d");
      return value;
    },
  });
  await ctx.waitFor(approve, { timeout: "90d" });
  await ctx.sleep("1d");
  await ctx.step("announce", (s) => s.write(news, "approved"));
});
let loads = 0;
const leaky = workflow("leaky", (ctx) => ctx.step(charge, Math.floor(++loads / 15)));
const forgotten = workflow("forgotten", (ctx) => ctx.waitFor(approve));
const assigning = workflow("assigning", async (ctx) => {
  let total = 0;
  await ctx.step("price", () => ++total);
  return total;
});
const workflows = [assigning, pay, bill, split, review, leaky, forgotten];

async function failureOf(options: Partial<SimulateOptions>, body: (sim: Simulation) => unknown) {
  const error = await simulate({ workflows, ...options }, body).catch((thrown) => thrown);
  assert.ok(error instanceof SimulationFailed, error);
  return error;
}

test("some seed exposes a step that ignores its key, and fails in the same way again", async () => {
  const paysOnce = (usesKey: boolean) => async (sim: Simulation) => {
    const payments = new Set<unknown>();
    sim.stub(charge, (_, s) => payments.add(usesKey ? s.key : {}).size);
    await sim.run(pay, "a", 5);
    assert.equal(payments.size, 1);
    assert.deepEqual(
      (await sim.effects(charge)).map((call) => call.input),
      [5],
    );
  };
  const { seed, message, cause } = await failureOf({ faults, seeds: 50 }, paysOnce(false));
  assert.ok(cause instanceof assert.AssertionError);
  assert.match(message, new RegExp(`FUSEE_TEST_SEED=${seed}\\).*dies`, "s"));
  process.env.FUSEE_TEST_SEED = String(seed);
  const again = failureOf({ faults }, paysOnce(false));
  delete process.env.FUSEE_TEST_SEED;
  assert.equal((await again).message, message);
  await simulate({ workflows, faults, seeds: seed + 1 }, paysOnce(true));
});

test("a seed repeats with parallel calls, and with steps of any real duration", async () => {
  const executions = async () => {
    const seen: unknown[] = [];
    await simulate({ workflows, faults, seeds: 4, replays: 0 }, async (sim) => {
      sim.stub(charge, (amount) => sleep(Math.random() * 4, amount));
      await Promise.all([sim.run(split, "a"), sim.run(split, "b")]);
      seen.push(await sim.calls(), await sim.now());
    });
    return seen;
  };
  assert.deepEqual(await executions(), await executions());
});

test("time skips for each wait, but not while the test does something else", () =>
  simulate({ workflows, faults, seeds: 4 }, async (sim) => {
    const began = +(await sim.now());
    const days = async () => Math.round((+(await sim.now()) - began) / DAY_MS);
    const run = await sim.start(review, "a");
    const events = all(run.read(news));
    await sleep(30);
    await new Promise((resolve) => scrypt("password", "salt", 32, resolve));
    await readFile(new URL(import.meta.url));
    assert.equal(await days(), 0);
    assert.equal(await run.update(later, 7), 7);
    assert.equal(await days(), 30);
    await run.signal(approve);
    assert.equal((await events).at(-1)?.type, "item");
    assert.equal(await days(), 31);
    void sim.run(forgotten, "left-behind");
  }));

test("stubs replace remote steps, and take virtual time", () =>
  simulate({ workflows, faults, seeds: 4 }, async (sim) => {
    sim.stub(render, () => "pdf");
    sim.stub("charge", () => sim.skip("2h"));
    await sim.schedules.put("daily", { every: "1d" }, bill);
    await sim.skip("3d");
    assert.equal((await sim.effects(render)).length, 3);
    const run = await sim.start(pay, "a", 5);
    await sim.crash();
    assert.equal((await causeOf(run.result())).name, "StepTimeout");
    assert.deepEqual(await sim.effects(charge), []);
  }));

const mistakes: [RegExp, (sim: Simulation) => unknown][] = [
  [/another input/, (sim) => sim.run(leaky, "a")],
  [/it ends with 0, not 1/, (sim) => sim.run(assigning, "a")],
  [
    /too late/,
    (sim) => {
      sim.stub(charge, async () => {
        await sim.calls();
        await sleep(20);
        assert.fail("too late");
      });
      return sim.start(pay, "a", 1);
    },
  ],
  [/render needs a stub/, (sim) => sim.start(bill, "a")],
  [
    /is stuck.*waits for .*approve/s,
    async (sim) => all((await sim.start(forgotten, "a")).read(news)),
  ],
  [
    /wrong amount/,
    (sim) => {
      sim.stub(charge, () => assert.fail("wrong amount"));
      return sim.start(pay, "a", 1);
    },
  ],
];
for (const [text, body] of mistakes) {
  test(`a test fails with ${text}`, async () => {
    assert.match((await failureOf({}, body)).message, text);
  });
}

test("a bad option is refused", async () => {
  for (const bad of [
    { seeds: 0 },
    { fault: {} },
    { faults: { crashes: 1 } },
    { faults: { crash: 20 } },
  ]) {
    const options = { workflows, ...bad } as SimulateOptions;
    await assert.rejects(
      simulate(options, () => {}),
      /must be|has no option/,
    );
  }
});

test("the setting decides what an unused stub logs", async (t) => {
  const warned = t.mock.method(console, "warn", () => {}).mock;
  const errors = t.mock.method(console, "error", () => {}).mock;
  for (const action of ["ignore", "error"] as const) {
    await simulate({ workflows: [], diagnostics: { "unused-stub": action } }, (sim) => {
      sim.stub(action, () => 0);
    });
  }
  assert.deepEqual(
    [warned, errors].map(({ calls }) => calls.map((call) => call.arguments[0])),
    [[], ["fusee: no step has called the stub error; check its name [unused-stub]"]],
  );
});

test("a stub replaces only the function, and its heartbeats count in virtual time", async (t) => {
  const { mock } = t.mock.method(console, "warn", () => {});
  const schema = z.number().transform((euros) => euros * 100);
  const slow = step("slow", (cents: number) => cents, { schema, heartbeat: "30s" });
  const order = workflow("order", async (ctx) => {
    ctx.log.warn("low stock");
    return [await ctx.step(slow, 1), ctx.now(), ctx.random(), ctx.uuid()];
  });
  await simulate({ workflows: [order], faults, seeds: 6 }, async (sim) => {
    sim.stub("slwo", () => 0);
    sim.stub(slow, async (cents, s) => {
      for (let done = 0; done < 30; done++) {
        s.heartbeat(done);
        await sim.skip("20s");
      }
      return cents;
    });
    assert.equal((await sim.run(order, "a"))[0], 100);
  });
  assert.deepEqual(
    mock.calls.map((call) => call.arguments[0]),
    [
      "fusee: a simulated run logs: low stock",
      "fusee: no step has called the stub slwo; check its name [unused-stub]",
    ],
  );
});

test("a stub may call back later, read the clock after its stop, call the engine, or hang", () =>
  simulate({ workflows }, async (sim) => {
    const waiting = await sim.start(forgotten, "waiting");
    sim.stub("charge", () => void sim.skip("1h").then(() => waiting.signal(approve)));
    await sim.run(pay, "webhook", 1);
    await waiting.result();

    let stoppedAt: Date | undefined;
    sim.stub("charge", async () => {
      await sim.skip("1d").catch(() => {});
      stoppedAt = await sim.now();
      await new Promise(() => {});
    });
    assert.equal((await causeOf(sim.run(pay, "hung", 1))).name, "StepTimeout");
    assert.ok(stoppedAt);
    await sim.run(review, "months");

    sim.stub(charge, async (amount) => sleep(30, amount + Math.sign(await sim.count())));
    const counting = await sim.start(pay, "counting", 1, { delay: "1h" });
    await sim.skip("1d");
    assert.equal(await counting.result(), 2);
  }));
