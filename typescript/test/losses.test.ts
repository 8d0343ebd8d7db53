/** The diagnostic `lossy-value`, for a value whose stored copy lacks a part or its class. */

import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { inspect } from "node:util";
import { runInNewContext } from "node:vm";
import {
  Client,
  type Context,
  EncodeError,
  Engine,
  type EngineOptions,
  query,
  type Run,
  registerConverter,
  StepWorker,
  signal,
  step,
  stream,
  update,
  workflow,
} from "fusee";
import { simulate } from "fusee/testing";
import { all, freePort, pending, temporaryDirectory, until, userToken } from "./support.js";
import { act } from "./thread-steps.js";

class Basket extends Array<number> {
  total(): number {
    return this.reduce((sum, cents) => sum + cents, 0);
  }
}

const basket = Basket.of(990);
const LOST = /an instance of Basket, and so lacks its member total; call registerConverter/;
const diagnostics = { "lossy-value": "error" } as const;

const go = signal<unknown>("go");
const swap = update<unknown, unknown>("swap");
const peek = query<unknown, unknown>("peek");
const items = stream<unknown>("items");
const echo = step("echo", (value: unknown) => value);
const load = step("load", () => basket);

const places: Record<string, (ctx: Context<string>) => unknown> = {
  result: () => basket,
  "continue-as-new": (ctx) => ctx.continueAsNew(basket as never),
  "step's input": (ctx) => ctx.step(echo, basket),
  "step's result": (ctx) => ctx.step(load),
  child: (ctx) => ctx.child(shop, "its child", basket as never),
  signal: (ctx) => ctx.external("other").signal(go, basket),
  item: (ctx) => ctx.write(items, basket),
  "step's item": (ctx) => ctx.step("write", (s) => s.write(items, basket)),
  heartbeat: (ctx) =>
    ctx.step("beat", (s) => assert.throws(() => s.heartbeat(basket), EncodeError)),
  "thread's result": (ctx) => ctx.step(act, "lossy"),
  "thread's item": (ctx) => ctx.step(act, "lossyItems"),
  handlers(ctx) {
    ctx.onUpdate(swap, { handle: () => basket });
    ctx.onQuery(peek, () => basket);
    return ctx.waitFor(go);
  },
};
const shop = workflow("shop", async (ctx, place: string): Promise<unknown> => places[place]?.(ctx));

async function open(t: TestContext, options: EngineOptions): Promise<Engine> {
  const engine = await Engine.open({ dir: ":memory:", workflows: [shop], ...options });
  t.after(() => engine.close());
  return engine;
}

/** Returns a function that lists the console's lines about losses. */
function watchConsole(t: TestContext): () => string[] {
  const mocks = (["warn", "error"] as const).map((name) => t.mock.method(console, name, () => {}));
  return () =>
    mocks
      .flatMap(({ mock }) => mock.calls.map((call) => String(call.arguments[0])))
      .filter((line) => line.endsWith("[lossy-value]"));
}

async function heldText(run: Run): Promise<string> {
  return until(async () => (await run.describe()).heldText);
}

test("each kind of loss warns once without strict, and shows no data", async (t) => {
  const lines = watchConsole(t);
  const values = [
    { classified: [basket, basket] },
    { *[Symbol.iterator]() {} },
    Object.assign(new Map(), { classified: 1 }),
    Object.assign(new Set(), { classified: 1 }),
    Object.assign(new Date(0), { classified: 1 }),
  ];
  const flow = workflow("flow", async (ctx) => {
    for (const value of [...values, ...values]) await ctx.step("load", () => value);
  });
  const engine = await open(t, { workflows: [flow], strict: false });

  await engine.run(flow, "run");

  await engine.close();
  const expected = [LOST, /method Symbol\(Symbol.iterator\)/, /a Map; call set/, /a Set/, /a Date/];
  assert.equal(lines().length, expected.length);
  for (const [at, pattern] of expected.entries()) assert.match(lines()[at] as string, pattern);
  assert.doesNotMatch(lines().join(), /classified|990/);
});

test("what keeps its data and its behavior is no loss", async (t) => {
  class Rows extends Array {
    #command = "SELECT";
    get command() {
      return this.#command;
    }
    set command(command) {
      this.#command = command;
    }
    [inspect.custom]() {}
  }
  class Route extends Array<string> {
    last() {}
  }
  registerConverter(Route, "Route", {
    encode: (route) => ({ stops: Basket.of(route.length) }),
    decode: () => new Route(),
  });
  const values = [
    Object.defineProperty(Rows.of(1), "count", { value: 1 }),
    runInNewContext("[new Map([[1, 2]]), new Set([1]), new Date(0)]"),
    new Route(),
    { toJSON: () => basket },
    { id: 1, [inspect.custom]: () => "row" },
    Object.defineProperty({}, Symbol.iterator, { value: () => {} }),
    Object.assign(new Map(), { unset: undefined }),
  ];
  const flow = workflow("flow", async (ctx) => (await ctx.step("load", () => values)).length);

  await simulate({ workflows: [flow], diagnostics, seeds: 1 }, async (sim) => {
    assert.equal(await sim.run(flow, "run"), values.length);
  });
  await (await open(t, { diagnostics })).start(shop, "run", values as never);
});

test("as an error, a loss holds the run at each place", async (t) => {
  watchConsole(t);
  const engine = await open(t, { diagnostics, threads: 1 });
  for (const place of Object.keys(places)) {
    const run = await engine.start(shop, place, place);
    if (place === "handlers") run.update(swap, 1).catch(() => {});

    assert.match(await heldText(run), place.startsWith("thread") ? /a Set/ : LOST, place);
    assert.equal((await run.describe()).held, "diagnostic:lossy-value");
    await run.terminate();
    assert.deepEqual(
      (await all(run.read(items))).filter((entry) => "value" in entry),
      [],
    );
  }
});

test("a loss holds its run again after a retry and a restart, until the setting accepts it", async (t) => {
  watchConsole(t);
  const dir = temporaryDirectory(t);
  const ids = ["step's input", "step's result"];
  const first = await open(t, { dir, diagnostics });
  for (const id of ids) {
    const run = await first.start(shop, id, id);
    await heldText(run);
    await run.retry();
    assert.match(await heldText(run), LOST);
  }
  await first.close();
  const second = await open(t, { dir, diagnostics });
  for (const id of ids) assert.match(await heldText(second.get(id)), LOST);
  await second.close();

  const relaxed = await open(t, { dir, diagnostics: { "lossy-value": "warn" } });

  for (const id of ids) assert.deepEqual(await relaxed.get(id).result(), [990]);
});

test("a recorded loss replays under the error", async (t) => {
  watchConsole(t);
  const flow = workflow("flow", async (ctx) => {
    const seen = [await ctx.step(echo, basket), await ctx.step(load)];
    await ctx.waitFor(go);
    return seen;
  });
  const options = { dir: temporaryDirectory(t), workflows: [flow] };
  const first = await open(t, { ...options, strict: false });
  await pending(await first.start(flow, "run"), "go");
  await first.close();

  const run = (await open(t, { ...options, diagnostics })).get("run");
  await run.signal(go, 1);

  assert.deepEqual(await run.result(), [[990], [990]]);
});

test("the error refuses each call through a host, and a client over HTTP warns once", async (t) => {
  const lines = watchConsole(t);
  const api = `127.0.0.1:${await freePort()}`;
  const engine = await open(t, { diagnostics, settings: { api } });
  const run = await engine.start(shop, "open", "handlers");
  const lossy = basket as never;
  for (const call of [
    () => engine.start(shop, "new", lossy),
    () => engine.signalWithStart(shop, "new", "handlers", go, lossy),
    () => engine.updateWithStart(shop, "new", "handlers", swap, lossy),
    () => engine.schedules.put("new", [{ every: "1h" }], shop, lossy),
    () => run.signal(go, lossy),
    () => run.update(swap, lossy),
    () => run.query(peek, lossy),
    () => engine.complete("token", lossy),
    () => engine.heartbeat("token", lossy),
  ]) {
    await assert.rejects(async () => call(), { name: "EncodeError", message: LOST });
  }
  await assert.rejects(run.query(peek, 1), (error: Error) => LOST.test(String(error.cause)));
  assert.equal(await engine.count(), 1);
  const before = lines().length;

  const client = Client.connect({ url: `http://${api}`, token: userToken() });
  await client.start(shop, "first", lossy);
  await client.start(shop, "second", lossy);

  assert.equal(lines().length, before + 1);
});

test("a simulation reports a loss, and fails if that is an error", async (t) => {
  const lines = watchConsole(t);
  const options = { workflows: [shop], seeds: 1 };

  await simulate({ ...options, strict: false }, async (sim) => {
    await sim.run(shop, "step", "step's result");
    await sim.run(shop, "turn", "step's input");
    await sim.run(shop, "call", basket as never);
  });

  assert.equal(lines().filter((line) => LOST.test(line)).length, 3);
  await assert.rejects(
    simulate({ ...options, diagnostics }, (sim) => sim.run(shop, "run", "step's result")),
    /lossy-value/,
  );
});

test("a step worker refuses the value, unless its variable says otherwise", async (t) => {
  const lines = watchConsole(t);
  const api = `127.0.0.1:${await freePort()}`;
  const flow = workflow("flow", (ctx) => ctx.step(load, undefined, { pool: "node" }));
  const engine = await open(t, { workflows: [flow], settings: { api } });
  const worker = StepWorker.start({ url: `http://${api}`, pool: "node", steps: [load] });
  try {
    process.env.FUSEE_DIAGNOSTICS = "large-payload=ignore, lossy-value = Warn";
    assert.deepEqual(await engine.run(flow, "warned"), [990]);
    assert.match(lines().join(), /^fusee: in step load, .*Basket/);

    delete process.env.FUSEE_DIAGNOSTICS;
    assert.match(await heldText(await engine.start(flow, "refused")), /has run.*Basket/s);
  } finally {
    delete process.env.FUSEE_DIAGNOSTICS;
    await worker.close();
  }
});
