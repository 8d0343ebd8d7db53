/** A context propagator carries a tenant from each start into the run's steps. */

import assert from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import {
  Client,
  type ContextPropagator,
  Engine,
  StepWorker,
  signal,
  step,
  update,
  workflow,
} from "fusee";
import { simulate } from "fusee/testing";
import { causeOf, FUSEE, freePort, Program, temporaryDirectory, userToken } from "./support.js";

const tenant = new AsyncLocalStorage<string | undefined>();
const contextPropagator: ContextPropagator = {
  inject: () => ({ Tenant: tenant.getStore() }),
  extract: (headers, attempt) => tenant.run(headers.Tenant, attempt),
};
const current = () => tenant.getStore() ?? "nobody";
const remote = step("remote", current, { pool: "node" });
const go = signal("go");
const ask = update<void, string>("ask");

const plain = workflow("plain", (ctx) => ctx.step("read", current));
const waiter = workflow("waiter", async (ctx) => {
  ctx.onUpdate(ask, { handle: () => ctx.step("read", current) });
  await ctx.waitFor(go);
  return ctx.step("read", current);
});
const tour = workflow("tour", async (ctx, isContinued: boolean) => {
  if (!isContinued) return ctx.continueAsNew(true);
  const retry = { attempts: 2, initial: "1ms" };
  return Promise.all([
    ctx.step("retried", (s) => (s.attempt === 1 ? Promise.reject(new Error()) : current()), {
      retry,
    }),
    // An ORM's query is such an object, which begins only when it is awaited.
    ctx.step<unknown>("lazy", () => ({
      // biome-ignore lint/suspicious/noThenProperty: the test needs one.
      then: (resolve: (name: string) => void) => resolve(current()),
    })),
    ctx.step(remote),
    ctx.child(plain, `${ctx.id}-${ctx.ordinal}`),
    ctx
      .awaitCompletion("token", () => Promise.reject(new Error(current())))
      .catch((error) => error.message),
  ]);
});
const workflows = [plain, waiter, tour];

async function checkTours(client: Client) {
  const names = ["Zürich", undefined, "acme"];
  const runs = names.map((name, n) => tenant.run(name, () => client.run(tour, `tour-${n}`, false)));
  assert.deepEqual(
    await Promise.all(runs),
    names.map((name) => Array(5).fill(name ?? "nobody")),
  );
}

test("each kind of start and of attempt has its own tenant, also across crashes", () =>
  simulate(
    { workflows, contextPropagator, seeds: 3, replays: 1, faults: { crash: 0.1 } },
    async (sim) => {
      sim.stub(remote, current);
      await checkTours(sim);
      await tenant.run("acme", async () => {
        const run = await sim.signalWithStart(waiter, "signalled", undefined, go);
        assert.equal(await run.result(), "acme");
        assert.equal((await sim.updateWithStart(waiter, "updated", undefined, ask)).result, "acme");
        assert.equal(await sim.run(plain, "own", undefined, { headers: { Tenant: "own" } }), "own");
      });
      await sim.get("own").reset({ to: 1, repeatEffects: true });
      assert.equal(await sim.get("own", 2).result(), "own");
    },
  ));

test("a tenant travels from an HTTP client through an encrypting worker to a step worker", async (t) => {
  const dir = temporaryDirectory(t);
  const key = join(dir, "key");
  writeFileSync(key, "ab".repeat(32), { mode: 0o600 });
  new Program(t, FUSEE, ["server", "--dir", join(dir, "data")]);
  const api = `127.0.0.1:${await freePort()}`;
  await using _worker = await Engine.open({
    dir: `fusee+unix://${dir}/data/server.sock`,
    settings: { wait: "ready", encryption_key_file: key, api, web: { decrypt: true } },
    workflows,
    contextPropagator,
  });
  const options = { url: `http://${api}`, contextPropagator };
  const stepWorker = StepWorker.start({ ...options, pool: "node", steps: [remote] });
  await checkTours(Client.connect({ ...options, token: userToken() })).finally(() =>
    stepWorker.close(),
  );
});

test("a faulty propagator fails the start or the attempt, and never changes a result", async () => {
  assert.throws(() => Client.connect({ contextPropagator: {} as never }), /inject and extract/);
  const faulty = { ...contextPropagator };
  await using engine = await Engine.open({ dir: ":memory:", workflows, contextPropagator: faulty });
  faulty.extract = (_, attempt) => void attempt();
  assert.equal(await engine.run(plain, "no-return"), "nobody");
  faulty.extract = () => {};
  assert.match((await causeOf(engine.run(plain, "no-call"))).message, /must call its second/);
  faulty.extract = () => assert.fail("no tenant");
  assert.equal((await causeOf(engine.run(plain, "throws"))).message, "no tenant");
  faulty.inject = () => assert.fail("no tenant");
  await assert.rejects(engine.start(plain, "refused"), /no tenant/);
  faulty.inject = (async () => ({})) as never;
  await assert.rejects(engine.start(plain, "refused"), /must not be async/);
  assert.equal(await engine.count(), 3);
});
