/** Instances of classes on each route, and results that cannot be stored. */

import assert from "node:assert/strict";
import { test } from "node:test";
import {
  Client,
  Engine,
  type Run,
  registerConverter,
  registerError,
  StepWorker,
  signal,
  step,
  update,
  type Workflow,
  workflow,
} from "fusee";
import { simulate } from "fusee/testing";
import { double, Money, print, Receipt } from "./money.js";
import { all, authorization, freePort, temporaryDirectory, until, userToken } from "./support.js";

class Short extends Error {
  missing = new Money(1000n);
}
registerError(Short);

const pay = signal<Money>("pay");
const add = update<Money, Money>("add");
const echo = step("echo", (money: Money) => money);
const child = workflow("child", (ctx, money: Money) => ctx.step(double, money));
const account: Workflow<Money[], Money> = workflow("account", async (ctx, sums: Money[]) => {
  if (sums.length > 1) return sums.reduce((a, b) => a.plus(b));
  const first = sums[0] as Money;
  ctx.onUpdate(add, { handle: (money) => money.plus(first) });
  return ctx.continueAsNew([
    await ctx.waitFor(pay),
    await ctx.child(child, `${ctx.id}-child`, first),
    await ctx.step(echo, first, { pool: "node" }),
    await ctx
      .step("fail", () => Promise.reject(new Short()))
      .catch((error: Short) => error.missing),
  ]);
});

async function checkAccount(client: Client): Promise<void> {
  const run = await client.start(account, "account", [new Money(1n)]);
  assert.equal(String(await run.update(add, new Money(5n))), "6");
  await run.signal(pay, new Money(100n));
  assert.equal(String((await run.result()).plus(new Money(0n))), "1103");
}

const keys: string[] = [];
const charge = step("charge", (size: number, s) => {
  keys.push(s.key);
  return size ? "x".repeat(size) : new Receipt(s.key);
});
const checkout = workflow(
  "checkout",
  async (ctx, { size, pool }: { size?: number; pool?: string }) => {
    const options = { pool, retry: { attempts: 3 } };
    try {
      return await (size === undefined
        ? ctx.step(print, undefined, options)
        : ctx.step(charge, size, options));
    } catch (error) {
      return String(error);
    }
  },
);
const reader = workflow("reader", async (ctx, how: unknown) => {
  if (how !== "handler") return ctx.waitFor(pay).catch(() => "caught");
  let seen: unknown;
  ctx.onSignal(pay, (value) => {
    seen = value;
  });
  await ctx.condition(() => seen !== undefined);
  return seen;
});
const workflows = [account, child, checkout, reader];

const heldText = (run: Run) => until(async () => (await run.describe()).heldText);

async function open(dir: string, strict: boolean) {
  const api = `127.0.0.1:${await freePort()}`;
  const url = `http://${api}`;
  const engine = await Engine.open({
    dir,
    strict,
    workflows,
    settings: { api, web: { step_lease: 3 } },
  });
  const worker = StepWorker.start({ url, pool: "node", steps: [echo, charge, print] });
  return { engine, url, [Symbol.asyncDispose]: () => worker.close().then(() => engine.close()) };
}

test("instances replay after crashes and evictions", async () => {
  await simulate(
    { workflows, strict: true, seeds: 3, faults: { crash: 0.2, evict: 0.3 } },
    (sim) => {
      sim.stub(echo, (money) => money);
      sim.stub(double, (money) => money.plus(money));
      return checkAccount(sim);
    },
  );
});

test("an engine with threads and a step worker", async (t) => {
  await using opened = await open(":memory:", false);
  const { engine, url } = opened;

  await t.test("passes instances on each route", () =>
    checkAccount(Client.connect({ url, token: userToken() })),
  );

  await t.test("says first that a step with an unstorable result has run", async () => {
    for (const pool of [undefined, "node"]) {
      for (const size of [undefined, 0, 5e6, 9e6]) {
        const text = String(await engine.run(checkout, `${pool}-${size}`, { size, pool }));
        assert.match(text, /^\w+: step '\w+' has run, but its result cannot be stored: (?!step ')/);
        assert.match(
          text,
          size ? /^PayloadTooLarge/ : /^EncodeError.*registerConverter\(Receipt, /,
        );
      }
    }
    assert.equal(keys.splice(0).length, 6);
  });

  await t.test("searches by exact values, also before a run has them", async () => {
    const match = { Customer: 'O\'Neil & "é"', Total: 9.9, Paid: true, Due: new Date(5) };
    assert.equal(await engine.count("", { match }), 0);
    await engine.start(reader, "found", null, { search: match });
    await engine.start(reader, "other", null, { search: { ...match, Due: new Date(6) } });
    const found = await all(
      Client.connect({ url, token: userToken() }).list("workflow = 'reader'", { match }),
    );
    assert.deepEqual(
      found.map(({ id }) => id),
      ["found"],
    );
    assert.deepEqual(
      await engine.countGroups("GROUP BY status", { match }),
      new Map([["running", 1]]),
    );
    await assert.rejects(
      engine.count("", { match: { Total: undefined as never } }),
      /is undefined/,
    );
    await assert.rejects(engine.count("", { match: { Total: Number.NaN } }), /it is NaN/);
  });
});

test("runs that lack a converter are held, and go on once it is registered", async (t) => {
  const dir = temporaryDirectory(t);
  {
    await using opened = await open(dir, true);
    const { engine, url } = opened;
    for (const pool of [undefined, "node"]) {
      const run = await engine.start(checkout, pool ?? "local", { size: 0, pool });
      assert.match(await heldText(run), /has run, but its result cannot be stored/);
    }
    // Another build of the program has sent these values.
    const receipt = { $js: ["class", "Receipt", "sent"] };
    for (const [id, input] of Object.entries({ wait: null, handler: "handler", input: receipt })) {
      const start = {
        id,
        workflow: "reader",
        input: { input },
        signal: { name: "pay", value: receipt },
      };
      await fetch(`${url}/api/v1/runs`, {
        method: "POST",
        headers: authorization(),
        body: JSON.stringify(start),
      });
      assert.match(await heldText(engine.get(id)), /the converter "Receipt" is missing/);
    }
  }
  registerConverter(Receipt, "Receipt", {
    encode: ({ key }) => key,
    decode: (key) => new Receipt(key),
  });
  await using opened = await open(dir, true);
  for (const id of ["wait", "handler", "input"]) {
    assert.deepEqual(await opened.engine.get(id).result(), new Receipt("sent"));
  }
  for (const id of ["local", "node"]) {
    assert.deepEqual(await opened.engine.get(id).result(), new Receipt(`${id}/1/1`));
  }
  assert.deepEqual(keys.sort(), ["local/1/1", "local/1/1", "node/1/1", "node/1/1"]);
});
