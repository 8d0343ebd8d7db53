/** Deploys that a run survives, and one that has lost an error class. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { type TestContext, test } from "node:test";
import {
  type AnyWorkflow,
  Engine,
  type EngineOptions,
  query,
  type Run,
  StepWorker,
  signal,
  step,
  workflow,
} from "fusee";
import { z } from "zod";
import { causeOf, freePort, Program, pending, ROOT, temporaryDirectory, until } from "./support.js";

const go = signal("go");
const state = query<void, { done: number; running: number; stamp: number }>("state");

function define(concurrency: number) {
  const logs = concurrency % 2 === 1;
  return workflow("flow", async (ctx) => {
    const seen = { done: 0, running: 0, stamp: 0 };
    ctx.onQuery(state, () => seen);
    if (logs) ctx.now();
    const first = await ctx.step("notify", () => (logs ? 1 : undefined));
    seen.stamp = +ctx.now();
    const item = async (number: number) => {
      if (logs) await ctx.condition(() => +ctx.now() >= seen.stamp);
      seen.running++;
      await ctx.waitFor(go);
      seen.running--;
      seen.done++;
      return number;
    };
    return [first, await ctx.map(Array(24).keys(), item, { concurrency })];
  });
}

test("a deploy may change a map's limit, the reads of the time, and an empty result", async (t) => {
  const dir = temporaryDirectory(t);
  const stamps = new Set<number>();
  for (const [round, concurrency] of [4, 1, 5, 2].entries()) {
    const flow = define(concurrency);
    const engine = await Engine.open({ dir, workflows: [flow] });
    t.after(() => engine.close());
    const run = round === 0 ? await engine.start(flow, "a") : engine.get(flow, "a");
    for (let count = 0; count < 5; count++) await run.signal(go);
    await until(async () => (await run.query(state)).done === 5 * (round + 1));
    const { running, stamp } = await run.query(state);
    assert.equal(running, concurrency);
    stamps.add(stamp);
    if (round === 3) {
      for (let count = 0; count < 4; count++) await run.signal(go);
      assert.deepEqual(await run.result(), [undefined, [...Array(24).keys()]]);
    }
    await engine.close();
  }
  assert.equal(stamps.size, 1);
});

const SHOP = `
import { Engine, query, registerError, signal, workflow } from "fusee";
const [dir, build, name] = process.argv.slice(1);
class Declined extends Error {}
registerError(Declined, name);
const flow = workflow("flow", async (ctx) => {
  const error = await ctx.step("pay", () => { throw new Declined("no") }).catch((it) => it);
  ctx.onQuery("seen", () => error instanceof Declined);
  await ctx.waitFor(signal("go"));
});
const engine = await Engine.open({ dir, workflows: [flow], settings: { build } });
const run = await engine.start(flow, "a", undefined, { onConflict: "use_existing" });
let seen;
while (seen === undefined) {
  seen = await run.query(query("seen")).catch((it) => (it.name === "UnknownQuery" ? undefined : it.message));
}
console.log("seen:", String(seen).replaceAll("\\n", " "));
await engine.close();
`;

test("a run is held until a build has the class as which it saw an error", async (t) => {
  const dir = temporaryDirectory(t);
  const deploy = async (build: string, name: string) => {
    const parameters = ["--input-type=module", "-e", SHOP, dir, build, name];
    const program = new Program(t, process.execPath, parameters, `${ROOT.pathname}typescript`);
    await program.ended;
    return program.line("seen: ");
  };
  assert.equal(await deploy("a", "Declined"), "true");
  assert.match(await deploy("b", "Refused"), /as Declined in build a.*lost-error-class/s);
  assert.match(await deploy("a", "Refused"), /missing-error-class/);
  assert.equal(await deploy("c", "Declined"), "true");
});

/** Returns a function that closes the last engine of a directory, and opens it with another build. */
function deployer(t: TestContext) {
  const dir = temporaryDirectory(t);
  let engine: Engine | undefined;
  t.after(() => engine?.close());
  return async (build: string, workflows: AnyWorkflow[], options: EngineOptions = {}) => {
    await engine?.close({ drain: "1ms" });
    engine = await Engine.open({ dir, workflows, ...options, settings: { build } });
    return engine;
  };
}

const heldText = (run: Run) => until(async () => (await run.describe()).heldText);

test("work whose accepted input a new schema refuses waits for a rollback, and other work fails", async (t) => {
  const deploy = deployer(t);
  const line = { name: "line", concurrency: 9 };
  let calls = 0;
  const release = (schema: z.ZodString, isUp: boolean) => {
    const pay = step(
      "pay",
      async (_name: string, s) => {
        calls++;
        return isUp ? "paid" : once(s.signal, "abort").then(() => s.signal.throwIfAborted());
      },
      { schema },
    );
    const job = workflow("job", async (_ctx, name: string) => name, { schema, queue: line });
    const unchecked = workflow("job", async (_ctx, name: string) => name);
    const payout = workflow("payout", async (ctx) => {
      await ctx.child(job, "child", "ann", { closePolicy: "abandon" }).started();
      await ctx.child(unchecked, "bad", "", { closePolicy: "abandon" }).started();
      return ctx.step(pay, "ann");
    });
    return [job, payout] as const;
  };
  const [job, payout] = release(z.string().min(1), false);
  const ids = ["start", "child", "payout"];
  let engine = await deploy("a", [job, payout]);
  await engine.queues.pause("line");
  await engine.start(job, "start", "ann");
  await engine.start(payout, "payout");
  await until(() => calls);

  const stricter = [...release(z.string().min(5), true)];
  await assert.rejects(deploy("b", stricter, { deployCheck: true }), /deploy check for 3 runs/);
  engine = await deploy("b", stricter);
  await engine.queues.resume("line");
  for (const id of ids) assert.match(await heldText(engine.get(id)), /unreadable-input/);
  assert.equal((await causeOf(engine.get("bad").result())).name, "PayloadMismatch");

  engine = await deploy("c", [...release(z.string().min(1), true)], { deployCheck: true });
  assert.deepEqual(await Promise.all(ids.map((id) => engine.get(id).result())), [
    "ann",
    "ann",
    "paid",
  ]);
  assert.equal(calls, 2);
});

test("a new step worker hands back a step whose input it cannot read", async (t) => {
  const api = `127.0.0.1:${await freePort()}`;
  let calls = 0;
  const payOf = (schema: z.ZodString, isUp: boolean) =>
    step(
      "pay",
      (_name: string) => {
        if (!isUp) throw new Error(`the bank is down for call ${++calls}`);
        return "paid";
      },
      { schema, pool: "bank", retry: { attempts: 10_000, initial: "50ms", factor: 1 } },
    );
  const work = (schema: z.ZodString, isUp: boolean) => {
    const worker = StepWorker.start({
      url: `http://${api}`,
      pool: "bank",
      steps: [payOf(schema, isUp)],
    });
    t.after(() => worker.close());
    return worker;
  };
  const payout = workflow("payout", (ctx) => ctx.step(payOf(z.string(), true), "ann"));
  const engine = await Engine.open({ dir: ":memory:", workflows: [payout], settings: { api } });
  const run = await engine.start(payout, "a");
  const first = work(z.string(), false);
  await until(() => calls > 1);
  await first.close();

  const second = work(z.string().min(5), true);
  await until(async () => JSON.stringify(await run.describe()).includes("has handed it back"));
  await second.close();

  const third = work(z.string(), true);
  assert.equal(await run.result(), "paid");
  await third.close();
  await engine.close();
});

test("a patch is split only if two places get different answers", async (t) => {
  const deploy = deployer(t);
  let charges = 0;
  const charge = step("charge", () => ++charges);
  const old = (name: string) =>
    workflow(name, async (ctx) => [await ctx.step(charge), await ctx.waitFor(go)]);
  const before = [old("split"), old("loop")];
  let engine = await deploy("a", before);
  for (const one of before) await pending(await engine.start(one, one.name), "go");

  const split = workflow("split", async (ctx) => {
    if (!ctx.patched("later")) await ctx.step(charge);
    await ctx.waitFor(go);
    if (ctx.patched("later")) await ctx.step(charge);
  });
  const loop = workflow("loop", async (ctx) => {
    while (!ctx.patched("later")) await ctx.step(charge).then(() => ctx.waitFor(go));
    return "done";
  });
  engine = await deploy("b", [split, loop]);
  for (const id of ["split", "loop"]) await engine.get(id).signal(go);
  assert.match(await heldText(engine.get("split")), /deploys\.test\.js:\d+.*split-patch/s);
  assert.deepEqual([await engine.get("loop").result(), charges], ["done", 2]);
});
