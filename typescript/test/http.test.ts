/** The client and the step worker over HTTP, and calls between the two languages. */

import assert from "node:assert/strict";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import * as fusee from "fusee";
import {
  Client,
  Engine,
  pythonWorkflow,
  remoteStep,
  StepWorker,
  signal,
  step,
  stream,
  update,
  workflow,
} from "fusee";
import { Money } from "./money.js";
import { all, causeOf, FUSEE, freePort, Program, ROOT, until, userToken } from "./support.js";

const TESTS = fileURLToPath(new URL("typescript/test", ROOT));
const bill = pythonWorkflow<{ customer: string; cents: number }, unknown>("bill");
const progress = stream<string>("progress");
const go = signal<unknown>("go");
const echo = step("echo", (input: unknown) => input);
const same = workflow("same", async (ctx, input: unknown) => {
  const value = await ctx.step(echo, input);
  await ctx.sleep("pause", "1ms");
  return [value, await ctx.waitFor(go)];
});
const double = remoteStep<number, number>("double", { pool: "python" });
const doubling = workflow("doubling", (ctx, number: number) => ctx.step(double, number));
const show = remoteStep<unknown, string>("show", { pool: "python" });
const showing = workflow("showing", (ctx, value: unknown) => ctx.step(show, value));

class Declined extends Error {
  readonly codes = new Set([51]);
}
fusee.registerError(Declined);
const declined = new Declined("no funds", { cause: Object.assign(new Error(), { code: "E1" }) });
const pay = step("pay", (cents: number) => (cents ? Promise.reject(declined) : undefined), {
  pool: "bank",
});
const paying = workflow("paying", async (ctx, cents: number) => [await ctx.step(pay, cents)]);

let hungCalls = 0;
const hang = step("hang", (hangs: boolean) => (hangs ? new Promise(() => hungCalls++) : "done"), {
  pool: "hanging",
});
const hanging = workflow("hanging", (ctx, hangs: boolean) => ctx.step(hang, hangs));

test("TypeScript beside a Python application", async (t) => {
  const [pythonPort, nodePort, deadPort] = [await freePort(), await freePort(), await freePort()];
  const [url, nodeUrl, deadUrl] = [pythonPort, nodePort, deadPort].map(
    (port) => `http://127.0.0.1:${port}`,
  ) as [string, string, string];
  const python = join(dirname(FUSEE), "python");
  const app = new Program(t, python, ["python_app.py", String(pythonPort)], TESTS);
  const engine = await Engine.open({
    dir: ":memory:",
    workflows: [same, doubling, showing, paying, hanging],
    settings: { api: `127.0.0.1:${nodePort}` },
  });
  t.after(() => engine.close());
  const client = Client.connect({ url: [deadUrl, url], token: userToken(), retrySeconds: 60 });
  await client.count();

  const begun: unknown[] = [];
  const render = step(
    "render",
    async ({ customer, cents }: { customer: string; cents: number }, s) => {
      if (customer === "nobody") throw new fusee.NonRetryable("no customer");
      if (customer === "void") return;
      if (customer === "partial") return { note: undefined, lines: [undefined] };
      if (customer === "converted") return [new Money(5n), Number.NaN];
      if (customer === "function") return () => {};
      if (customer === "slow") {
        s.heartbeat("half");
        if (begun.push(s.details) === 1) await sleep(1e6, null, { signal: s.signal });
      } else if (s.attempt === 1) {
        throw new fusee.RetryAfter("1 millisecond");
      }
      await s.write(progress, "formatted");
      return `${customer} owes ${cents}`;
    },
  );
  const worker = StepWorker.start({
    url,
    pool: "node",
    steps: [render],
    slots: 2,
    drainSeconds: 0,
  });
  t.after(() => worker.close());

  await t.test("a Python workflow calls a TypeScript step", async () => {
    const run = await client.start(bill, "a/../b ?é", { customer: "Ada", cents: 5 });
    const events = await all(run.read(progress, { restarts: false }));
    assert.deepEqual(
      events.map((event) => event.type === "item" && event.value),
      ["formatted"],
    );
    assert.equal(await run.result(), "Ada owes 5");
    assert.equal(await client.run(bill, "b", { customer: "nobody", cents: 5 }), "NonRetryable");
    assert.equal(await client.run(bill, "v", { customer: "void", cents: 5 }), null);
    const partial = await client.run(bill, "p", { customer: "partial", cents: 5 });
    assert.deepEqual(partial, { lines: [null] });
    assert.deepEqual(await client.run(bill, "m", { customer: "converted", cents: 5 }), [
      "5",
      "NaN",
    ]);
    assert.equal(await client.run(bill, "c", { customer: "function", cents: 5 }), "EncodeError");
    await assert.rejects(
      client.start(bill, "d", { customer: "Ada", cents: 0.5 }),
      fusee.PayloadMismatch,
    );
  });

  await t.test("Python takes NaN from this client, also under the caller's own key", async () => {
    const measure = pythonWorkflow<{ ratio: number }, string>("measure");
    const options = { requestId: "own" };
    assert.equal(await client.run(measure, "nan", { ratio: Number.NaN }, options), "nan");
  });

  await t.test("Python gets no undefined in an input, a message or a completion", async () => {
    const inbox = pythonWorkflow<{ order: object; coupon?: string }, string>("inbox");
    const value = { refund: undefined, lines: [undefined] };
    const input = { order: value, coupon: undefined };
    const options = { onConflict: undefined, headers: { tenant: undefined as never } };
    const note = update<unknown, void>("note");
    await client.updateWithStart(inbox, "inbox", input, note, value, options);
    const run = client.get("inbox");
    await run.update(note, undefined, { updateId: "1" });
    await run.signal(go, undefined, { signalId: "1" });
    await client.signalWithStart(inbox, "inbox", input, go, value, options);
    await client.complete(await app.line("token "), value);
    const seen = "{'lines': [None]}";
    assert.equal(await run.result(), `[${seen}, 'none', ${seen}, None, None, ${seen}, ${seen}]`);
  });

  await t.test("a closing step worker gives its attempt back with the details", async () => {
    const run = await client.start(bill, "slow", { customer: "slow", cents: 1 });
    await until(() => begun.length);
    await worker.close();
    const next = StepWorker.start({ url, pool: "node", steps: [render] });
    t.after(() => next.close());
    assert.equal(await run.result(), "slow owes 1");
    assert.deepEqual(begun, [undefined, "half"]);
    await next.close();
  });

  await t.test("a TypeScript workflow calls a Python step", async (t) => {
    new Program(t, FUSEE, ["work", "python_app", "--pool", "python", "--url", nodeUrl], TESTS);
    assert.equal(await engine.run(doubling, "a", 21), 42);
    assert.equal(await engine.run(doubling, "fraction", 0.1 + 0.2), 0.6000000000000001);
    assert.equal(await engine.run(doubling, "infinite", Number.NEGATIVE_INFINITY), "-Infinity");
    assert.equal(await engine.run(showing, "s", { a: undefined, b: [undefined] }), "{'b': [None]}");
    assert.equal(await engine.run(showing, "m", { total: new Money(5n) }), "{'total': '5'}");
  });

  await t.test("a remote step's undefined and its error come back equal", async (t) => {
    const bank = StepWorker.start({ url: nodeUrl, pool: "bank", steps: [pay] });
    t.after(() => bank.close());
    assert.deepEqual(await engine.run(paying, "free", 0), [undefined]);
    const error = await causeOf(engine.run(paying, "dear", 1));
    assert.ok(error instanceof Declined);
    assert.deepEqual(
      [error.stack, error.codes, { ...(error.cause as Error) }],
      [declined.stack, declined.codes, { code: "E1" }],
    );
  });

  await t.test("a function that outlives its run is reported, and loses its slot", async (t) => {
    const warn = t.mock.method(console, "warn", () => {});
    const options = { url: nodeUrl, pool: "hanging", steps: [hang], slots: 1 };
    const hung = StepWorker.start({ ...options, abandonSeconds: 0 });
    t.after(() => hung.close());
    const run = await engine.start(hanging, "hung", true);
    await until(() => hungCalls);

    await run.terminate();

    assert.equal(await engine.run(hanging, "later", false), "done");
    assert.match(String(warn.mock.calls[0]?.arguments[0]), /"hang" \(hung\/1\/1\) still runs/);
    assert.match(String(warn.mock.calls[0]?.arguments[0]), /\[hung-step\]$/);
    assert.throws(() => StepWorker.start({ ...options, abandonSeconds: -1 }), /abandonSeconds/);
  });

  await t.test("both languages write the same journal", async () => {
    const value = { text: "é😀\n", numbers: [1, -2.5, 1e-7, 1e21], none: null };
    const journals = [client, engine].map(async (one) => {
      const run = await one.start(same, "same", value);
      await run.signal(go, true);
      assert.deepEqual(await run.result(), [value, true]);
      return (await run.journal()).map(({ kind, name, input, outcome }) => [
        kind,
        name,
        kind === "sleep" || input,
        outcome,
      ]);
    });
    // A number keeps the digits of its sender, and JavaScript writes the sign of an exponent.
    const ofPython = JSON.stringify(await journals[0]).replaceAll("1e21", "1e+21");
    assert.equal(JSON.stringify(await journals[1]), ofPython);
  });

  await t.test("an address without an engine is reported", async () => {
    const absent = Client.connect({ url: deadUrl, retrySeconds: 0 });
    await assert.rejects(absent.start(same, "a"), { name: "EngineError", message: /ECONNREFUSED/ });
    assert.throws(() => Client.connect({ url: "localhost:7118" }), fusee.ConfigError);
  });
});
