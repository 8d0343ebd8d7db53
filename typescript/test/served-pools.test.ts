/** Engines that serve pools, and calls that choose their pool. */

import assert from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import {
  Engine,
  NonRetryable,
  PoolTimeout,
  remoteStep,
  StepError,
  type StepOptions,
  step,
  stream,
  workflow,
} from "fusee";
import { simulate, TestEngine } from "fusee/testing";
import { all, causeOf, FUSEE, Program, temporaryDirectory, until } from "./support.js";

class Machine {
  constructor(readonly pool: string) {}

  readonly fetch = step("fetch", () => this.pool, { pool: "heavy" });
  readonly encode = step("encode", (film: string) => `${film} on ${this.pool}`);
}

const fetchFilm = remoteStep<void, string>("fetch", { pool: "heavy" });
const encode = remoteStep<string, string>("encode", { pool: "heavy" });
const convert = workflow("convert", async (ctx, film: string) => {
  const pool = await ctx.step(fetchFilm);
  return ctx.step(encode, film, { pool, poolTimeout: "1m" });
});

/** Calls a step by its name, and returns its result or the name of its error. */
const calling = workflow("calling", (ctx, { name, ...options }: StepOptions & { name: string }) =>
  ctx
    .step(remoteStep<void, unknown>(name, { pool: "shared" }), undefined, options)
    .catch((error) => {
      assert.ok(!(error instanceof PoolTimeout) || error instanceof StepError);
      return error instanceof PoolTimeout ? "no machine" : error.name;
    }),
);

function serveMachine(engine: Pick<Engine, "serve">, pool: string): Promise<void> {
  const { fetch, encode } = new Machine(pool);
  return engine.serve({ pools: ["heavy", pool], steps: [fetch, encode] });
}

test("an engine that serves", async (t) => {
  const tenant = new AsyncLocalStorage<string | undefined>();
  const opener = new AsyncLocalStorage<string>();
  const near = workflow("near", (ctx) =>
    ctx.step("near", () => sleep(50, "here"), { poolTimeout: "1ms" }),
  );
  const closure = workflow("closure", (ctx, poolTimeout: string | undefined) =>
    ctx.step("own", () => "closure", { pool: "shared", poolTimeout }),
  );
  const engine = await opener.run("request", () =>
    Engine.open({
      dir: ":memory:",
      workflows: [convert, calling, near, closure],
      inheritAsyncContext: false,
      diagnostics: { "ignored-option": "warn" },
      contextPropagator: {
        inject: () => ({ tenant: tenant.getStore() }),
        extract: (headers, attempt) => tenant.run(headers.tenant, attempt),
      },
    }),
  );
  t.after(() => engine.close());
  const pools = ["shared"];

  await t.test("sends a further step to the private pool of an object", async () => {
    await serveMachine(engine, "private:a");
    assert.equal(await engine.run(convert, "film", "film"), "film on private:a");
  });

  await t.test("fails a step whose pool nobody serves, without a retry", async () => {
    const retry = { attempts: 2, initial: "1h" };
    const call = { name: "encode", pool: "private:gone", poolTimeout: "50ms", retry };
    assert.equal(await engine.run(calling, "gone", call), "no machine");
    assert.equal(await engine.run(near, "near"), "here");
  });

  await t.test("resumes a step from its heartbeat, and takes its items", async () => {
    const rows = stream<number>("rows");
    const resume = step("resume", async (_: void, s) => {
      await s.write(rows, s.attempt);
      if (s.details) return s.details;
      s.heartbeat({ at: new Date(7) });
      throw new Error("again");
    });
    await engine.serve({ pools, steps: [resume] });
    const run = await engine.start(calling, "resume", {
      name: "resume",
      retry: { initial: "1ms" },
    });
    assert.deepEqual(await run.result(), { at: new Date(7) });
    const events = await all(run.read(rows));
    assert.deepEqual(events.at(-1), { ...events.at(-1), value: 2 });
  });

  await t.test(
    "runs as many steps at a time as it has slots, and stops a cancelled one",
    async () => {
      const running = new Set<string>();
      const wait = step("wait", async (_: void, s) => {
        running.add(s.key);
        await once(s.signal, "abort");
        running.delete(s.key);
        s.signal.throwIfAborted();
      });
      await engine.serve({ pools, steps: [wait], slots: 2 });
      const runs = [];
      for (const id of ["a", "b"]) runs.push(await engine.start(calling, id, { name: "wait" }));
      await until(() => running.size === 2);
      assert.equal(
        await engine.run(calling, "c", { name: "wait", poolTimeout: "50ms" }),
        "no machine",
      );
      for (const run of runs) await run.cancel();
      await until(() => running.size === 0);
    },
  );

  await t.test("gives a step the context of its run, and not that of the opening", async () => {
    const look = step("look", () => [tenant.getStore(), opener.getStore()]);
    await engine.serve({ pools, steps: [look] });
    const seen = await tenant.run("acme", () => engine.run(calling, "look", { name: "look" }));
    assert.deepEqual(seen, ["acme", undefined]);
  });

  await t.test("ends the retries at a final error", async () => {
    const decline = step("decline", () => Promise.reject(new NonRetryable("no")));
    await engine.serve({ pools, steps: [decline] });
    const call = { name: "decline", retry: { initial: "1h" } };
    assert.equal(await engine.run(calling, "decline", call), "NonRetryable");
  });

  await t.test("refuses what it cannot serve, and keeps what it has", async () => {
    const [one, other] = [step("twice", () => 1), step("twice", () => 2)];
    const refuses = (options: object, message: RegExp, name = "ConfigError") =>
      assert.rejects(engine.serve({ pools, steps: [other], ...options }), { name, message });
    await refuses({ slots: 1e9 }, /at most/);
    await refuses({ slots: 0.5 }, /whole number/);
    await refuses({ pools: [] }, /at least one pool/);
    await refuses({ pools: "shared" }, /takes lists/, "TypeError");
    await refuses({ steps: [encode] }, /has no function/);
    await refuses({ steps: [one, other] }, /two steps/);
    await engine.serve({ pools, steps: [one] });
    await engine.serve({ pools, steps: [one] });
    await refuses({}, /already has another step called twice/);
    await engine.serve({ pools: ["other"], steps: [other] });
    assert.equal(await engine.run(calling, "one", { name: "twice" }), 1);
    assert.equal(await engine.run(calling, "other", { name: "twice", pool: "other" }), 2);
  });

  await t.test("never runs a closure that names a pool", async (t) => {
    const error = await causeOf(engine.run(closure, "refused", "1m"));
    assert.match(String(error), /TypeError: .*closure .* cannot run in the pool shared/);
    const { mock } = t.mock.method(console, "warn", () => {});
    await engine.serve({ pools, steps: [step("own", () => "served")] });
    assert.equal(await engine.run(closure, "warned", undefined), "served");
    await until(() => mock.calls.some((call) => /closure.*ignored-option/.test(call.arguments[0])));
  });
});

test("a client serves an encrypted pool, and finishes its step before it closes", async (t) => {
  const dir = temporaryDirectory(t);
  const key = join(dir, "key");
  writeFileSync(key, "ab".repeat(32), { mode: 0o600 });
  new Program(t, FUSEE, ["server", "--dir", join(dir, "data")]);
  const settings = { wait: "ready", encryption_key_file: key, drain: "1m" };
  const options = { dir: `fusee+unix://${dir}/data/server.sock`, settings };
  await using worker = await Engine.open({ ...options, workflows: [calling] });
  await using client = await Engine.open(options);
  let calls = 0;
  const slow = step("slow", async (_: void, s) => {
    calls++;
    await until(() => Object(s).isClosing); // Reading `closing` would discard the result.
    return "finished";
  });
  await client.serve({ pools: ["shared"], steps: [slow] });
  const run = await worker.start(calling, "slow", { name: "slow" });
  await until(() => calls);
  await client.close();
  assert.deepEqual([await run.result(), calls], ["finished", 1]);
  await assert.rejects(client.serve({ pools: ["late"], steps: [slow] }), { name: "EngineStopped" });
});

test("a TestEngine waits for a served step, and for a pool timeout", async () => {
  await using engine = await TestEngine.open({ workflows: [calling] });
  await engine.serve({ pools: ["shared"], steps: [step("slow", () => sleep(300, "finished"))] });
  assert.equal(await engine.run(calling, "a", { name: "slow", timeout: "1h" }), "finished");
  assert.equal(
    await engine.run(calling, "b", { name: "other", poolTimeout: "50ms" }),
    "no machine",
  );
});

test("a simulation runs the served steps that have no stub", async () => {
  await simulate({ workflows: [convert], seeds: 3, faults: { crash: 0.2 } }, async (sim) => {
    await serveMachine(sim, `private:${sim.seed}`);
    assert.equal(await sim.run(convert, "a", "film"), `film on private:${sim.seed}`);
    sim.stub(encode, () => "stub");
    assert.equal(await sim.run(convert, "b", "film"), "stub");
    const nowhere = { pools: [], steps: [new Machine("").fetch] };
    await assert.rejects(sim.serve(nowhere), /at least one pool/);
  });
  const inOtherPool = simulate({ workflows: [convert] }, async (sim) => {
    await sim.serve({ pools: ["light"], steps: [new Machine("").fetch] });
    await sim.run(convert, "a", "film");
  });
  await assert.rejects(inOtherPool, /fetch needs a stub.*its pool heavy/);
});
