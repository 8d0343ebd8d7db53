/** Steps that run at most once, that are asked to stop, or whose real outcome a workflow awaits. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import {
  Engine,
  StepInterrupted,
  type StepOptions,
  StepWorker,
  signal,
  step,
  workflow,
} from "fusee";
import { simulate } from "fusee/testing";
import { freePort, temporaryDirectory, until } from "./support.js";
import { watch } from "./thread-steps.js";

const go = signal("go");
const nameOf = (error: Error) => error.name;

for (const pool of [undefined, "shared"]) {
  const place = pool ? "a served step" : "a local step";

  test(`after a kill, ${place} with atMostOnce is not called again`, async (t) => {
    t.mock.method(console, "error", () => {});
    const [calls, reasons]: [string[], unknown[]] = [[], []];
    const send = step(
      "send",
      async (_: void, s) => {
        calls.push(`${s.key} ${s.attempt}`);
        if (s.attempt > 1) return "retried";
        await once(s.signal, "abort");
        reasons.push(s.cancelReason);
        throw s.signal.reason;
      },
      { pool, atMostOnce: true },
    );
    const mail = workflow("mail", (ctx, options: StepOptions) =>
      ctx.step(send, undefined, options).catch((error) => error instanceof StepInterrupted),
    );
    const dir = temporaryDirectory(t);
    const open = async () => {
      const engine = await Engine.open({ dir, workflows: [mail] });
      t.after(() => engine.close().catch(() => {}));
      if (pool) await engine.serve({ pools: [pool], steps: [send], slots: 2 });
      return engine;
    };
    const killed = await open();
    await killed.start(mail, "once", {});
    await killed.start(mail, "twice", { retry: { attempts: 2, initial: "1ms" } });
    await until(() => calls.length === 2);
    process.kill(killed.hostPid, "SIGKILL");
    await assert.rejects(killed.stopped);

    await using engine = await open();

    assert.equal(await engine.get("once").result(), true);
    assert.equal(await engine.get("twice").result(), "retried");
    assert.deepEqual(calls.sort(), ["once/1/1 1", "twice/1/1 1", "twice/1/1 2"]);
    assert.deepEqual(reasons, ["shutdown", "shutdown"]);
  });
}

test("a simulation calls no attempt with atMostOnce twice", async () => {
  const mail = workflow("mail", (ctx) =>
    ctx.step("send", (s) => s.workflow, { atMostOnce: true, retry: { attempts: null } }),
  );
  let retries = 0;
  await simulate({ workflows: [mail], seeds: 10, faults: { crash: 0.3 } }, async (sim) => {
    assert.equal(await sim.run(mail, "a"), "mail");
    const attempts = (await sim.calls()).map((call) => call.attempt);
    assert.deepEqual(attempts, [...new Set(attempts)]);
    retries += Math.max(...attempts) - 1;
  });
  assert.ok(retries > 0);
});

for (const place of ["the loop", "a thread", "a served pool", "a step worker"]) {
  test(`a step in ${place} learns its workflow, the drain and why it must stop`, async (t) => {
    const pool = place.includes("served") || place.includes("worker") ? "shared" : undefined;
    const job = workflow("job", (ctx, { awaited, ...options }: StepOptions & { awaited: string }) =>
      ctx.step(watch, awaited, { pool, ...options }).catch(nameOf),
    );
    const reports: string[] = [];
    const channel = new BroadcastChannel("steps");
    channel.onmessage = (message) => reports.push(Object(message).data);
    t.after(() => channel.close());
    const has = (text: string) => until(() => reports.includes(text));
    const [api, threads] = [`127.0.0.1:${await freePort()}`, place === "a thread" ? 2 : 0];
    const options = { dir: temporaryDirectory(t), workflows: [job], threads };
    await using engine = await Engine.open({ ...options, settings: { api, drain: "3s" } });
    if (place === "a served pool")
      await engine.serve({ pools: ["shared"], steps: [watch], slots: 2 });
    const served = {
      url: `http://${api}`,
      pool: "shared",
      steps: [watch],
      threads,
      drainSeconds: 3,
    };
    const worker = place === "a step worker" ? StepWorker.start(served) : undefined;
    t.after(() => worker?.close());

    const cancelled = await engine.start(job, "a", { awaited: "stop" });
    await has("a/1/1 of job");
    await cancelled.cancel();
    await has("a/1/1 cancelled");
    if (!pool) {
      await engine.start(job, "b", { awaited: "stop", timeout: "2s" });
      await has("b/1/1 timeout");
    }
    await engine.start(job, "c", { awaited: "stop" });
    await engine.start(job, "d", { awaited: "drain" });
    await has("c/1/1 of job");
    await has("d/1/1 of job");
    await worker?.close();
    await engine.close();
    await has("c/1/1 shutdown");

    await using next = await Engine.open(options);
    await next.get("c").terminate();
    assert.equal(await next.get("d").result(), "drained");
  });
}

test("ctx.outcome waits until a cancelled step has stopped", async (t) => {
  let begun = 0;
  const replicate = step("replicate", async (ending: string, s) => {
    begun++;
    await once(s.signal, "abort");
    await sleep(100);
    if (ending === "stops") throw s.signal.reason;
    if (ending === "fails") throw new RangeError("full");
    return "flushed";
  });
  const mirror = workflow(
    "mirror",
    async (ctx, ending: string) => {
      const stop = new AbortController();
      const work = ctx.step(replicate, ending, { signal: stop.signal });
      await ctx.waitFor(go).catch(nameOf);
      stop.abort();
      const given = ending === "derived" ? work.then(String) : work;
      const outcome = await ctx.shield(() => ctx.outcome(given)).catch(nameOf);
      const refused =
        ctx.signal.aborted && (await ctx.outcome(ctx.step(replicate, "")).catch(nameOf));
      return [outcome, refused, await ctx.shield(() => ctx.outcome(ctx.step("plain", () => 1)))];
    },
    { stopOnCancel: true },
  );
  await using engine = await Engine.open({ dir: ":memory:", workflows: [mirror] });
  const resultOf = async (ending: string, isCancelled = false) => {
    begun = 0;
    const run = await engine.start(mirror, `${ending} ${isCancelled}`.replace(" ", "-"), ending);
    await until(() => begun);
    await (isCancelled ? run.cancel() : run.signal(go));
    return run.result({ signal: AbortSignal.timeout(60_000) });
  };

  assert.deepEqual(await resultOf("returns"), ["flushed", false, 1]);
  assert.deepEqual(await resultOf("stops"), ["StepCancelled", false, 1]);
  assert.deepEqual(await resultOf("fails"), ["RangeError", false, 1]);
  assert.deepEqual(await resultOf("returns", true), ["flushed", "StepCancelled", 1]);
  t.mock.method(console, "warn", () => {});
  assert.deepEqual(await resultOf("derived"), ["TypeError", false, 1]);
});

test("ctx.outcome gives the same on each replay, also across crashes and in batches", async () => {
  const work = step("work", (index: number) => index);
  const mirror = workflow("mirror", async (ctx) => {
    const stop = new AbortController();
    const calls = [1, 2, 3, 4].map((index) => ctx.step(work, index, { signal: stop.signal }));
    const counting = ctx.map(
      [1, 2, 3, 4, 5, 6],
      (index) => ctx.step("count", () => index).then(() => ctx.sleep("20m")),
      { concurrency: 1 },
    );
    await ctx.sleep("90m");
    stop.abort();
    const outcomes = await Promise.all(calls.map((call) => ctx.outcome(call).catch(nameOf)));
    await counting;
    return ctx.step(
      step("echo", (value: unknown[]) => value),
      outcomes,
    );
  });
  const seen = new Set<unknown>();
  const faults = { crash: 0.05, evict: 0.3 };
  await simulate({ workflows: [mirror], seeds: 8, faults }, async (sim) => {
    sim.stub(work, async (index) => {
      await sim.skip(`${index}h`).catch((error) => {
        if (index === 4) throw error;
      });
      return index;
    });
    for (const outcome of await sim.run(mirror, "a")) seen.add(outcome);
  });
  assert.deepEqual([...seen].sort(), [1, 2, 3, "StepCancelled"]);
});
