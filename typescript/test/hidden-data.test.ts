/** What `Object.keys` does not show of an error or a result comes back, or its read holds the run. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { type Context, type Run, registerError } from "fusee";
import { z } from "zod";
import { until } from "./support.js";
import { logOf, workbench } from "./workbench.js";

const { start } = workbench({ any: { stopOnCancel: true } });
const heldOf = (run: Run) => until(async () => (await run.describe()).held);
const caught = <T>(ctx: Context<unknown>, code: () => unknown) =>
  ctx.step("fail", code).catch((error) => error) as Promise<T>;

const Order = z.object({ id: z.union([z.number(), z.object({ n: z.number() })]) });
const BAD = { id: { n: "x" } };

test("a ZodError keeps its class and its issues, whether it is thrown, returned or registered", async () => {
  const view = (error: unknown) => [
    [z.ZodError, z.core.$ZodError, Error, z.ZodString].map((one) => error instanceof one),
    (error as z.ZodError).issues,
    z.prettifyError(error as z.ZodError),
  ];
  const expected = view(Order.safeParse(BAD).error);
  for (const isRegistered of [false, true]) {
    if (isRegistered) registerError(z.ZodError as never, "ZodError");
    const run = await start("any", async (ctx) => [
      view(await caught(ctx, () => Order.parse(BAD))),
      view((await ctx.step("check", () => Order.safeParse(BAD))).error),
    ]);
    assert.deepEqual(await run.result(), [expected, expected]);
  }
});

class Declined extends Error {
  constructor(code: number) {
    super("declined");
    Object.defineProperties(this, { code: { value: code }, token: { value: "canary" } });
  }
  get isFinal() {
    return true;
  }
  advice() {
    return "call the bank";
  }
}
const declined = (ctx: Context<unknown>) =>
  caught<Declined & { code: number; token: string }>(ctx, () => Promise.reject(new Declined(51)));

test("an error keeps its hidden fields and getters, and gets its methods from instanceof", async () => {
  const run = await start("any", async (ctx) => {
    const error = await declined(ctx);
    const late = await caught<DOMException>(ctx, () => AbortSignal.abort().throwIfAborted());
    const data = [error.code, error.isFinal, Object.keys(error), late.code];
    return [...data, error instanceof Declined && error.advice()];
  });
  assert.deepEqual(await run.result(), [51, true, [], 20, "call the bank"]);
  assert.doesNotMatch(JSON.stringify(await run.journal()), /canary/);
});

test("the use of a method or a hidden field that a copy lacks holds the run", async () => {
  const reads = [(e: Declined) => e.advice(), (e: object) => Reflect.get(e, "token")];
  for (const read of reads) {
    const run = await start("any", async (ctx) => read(await declined(ctx)));
    assert.equal(await heldOf(run), "diagnostic:inexact-error-copy");
  }
});

test("a large body does not displace the status of a response, and a list has no silent gap", async () => {
  const fields = { response: { status: 502, data: "x".repeat(70_000) }, parts: [1, new Map()] };
  const failing = (ctx: Context<unknown>) =>
    caught<typeof fields>(ctx, () => Promise.reject(Object.assign(new Error(), fields)));
  const run = await start("any", async (ctx) => (await failing(ctx)).response.status);
  assert.equal(await run.result(), 502);
  for (const read of [(e: typeof fields) => e.response.data, (e: typeof fields) => e.parts[1]]) {
    const held = await start("any", async (ctx) => read(await failing(ctx)));
    assert.equal(await heldOf(held), "diagnostic:inexact-error-copy");
  }
});

class Rows extends Array<number> {}

function result() {
  const hidden = {
    meta: { value: { at: new Date(5), apiKey: "canary" } },
    socket: { value: new URL("https://canary.example") },
    large: { value: "x".repeat(10_000) },
    lazy: { get: () => assert.fail("the SDK has called a getter") },
    toJSON: { value: () => "never" },
  };
  const payment = Object.defineProperties({ id: 1 }, hidden) as { id: number } & Record<
    "meta" | "socket" | "large" | "lazy",
    Record<string, unknown>
  >;
  const rows = Object.defineProperty(Rows.of(7), "count", { value: 3 }) as Rows & { count: number };
  return { payment, rows };
}

test("a result keeps its hidden data, which stays hidden", async () => {
  const run = await start("any", async (ctx) => {
    const whole = await ctx.step("load", result);
    return [whole.payment.meta.at, whole.rows.count, JSON.stringify(whole), whole];
  });
  const plain = { payment: { id: 1 }, rows: [7] };
  assert.deepEqual(await run.result(), [new Date(5), 3, JSON.stringify(plain), plain]);
  assert.doesNotMatch(JSON.stringify(await run.journal()), /canary/);
  assert.deepEqual(logOf(run), []);
});

test("the read of a hidden property that a result lacks holds the run", async () => {
  for (const name of ["meta", "socket", "large", "lazy"] as const) {
    const run = await start(
      "any",
      async (ctx) => (await ctx.step("load", result)).payment[name].apiKey,
    );
    assert.equal(await heldOf(run), "diagnostic:lossy-value", name);
  }
});
