/** The SDK reuses the text of a large value, and keeps inputs. Neither may change what code gets. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { Engine, step, workflow } from "fusee";

const lines = () => Array.from({ length: 100 }, (_, at) => ({ sku: `item ${at}`, count: at }));
const reordered = lines().map(({ sku, count }) => ({ count, sku }));
const VALUES: unknown[] = [
  { lines: lines(), at: 0 },
  { lines: lines(), at: 1, 'a"b': [] },
  { lines: lines(), at: 1, 'a"b': {} },
  { at: 1, lines: lines() },
  { at: 1, lines: reordered },
  { at: 1, lines: reordered.slice(0, -1) },
  { ["__proto__"]: lines(), at: 1 },
  { ["__proto__"]: lines(), at: 2 },
  lines(),
  { ...lines() },
  "text ".repeat(200),
  null,
];

const echo = step("echo", async (value: unknown) => value);
const passes = workflow("passes", async (ctx) => {
  // The host sends the results of steps with a timeout, so the code gets the text that was written.
  const results = [];
  for (const value of VALUES) {
    results.push(await ctx.step(echo, await ctx.step(echo, value), { timeout: "1m" }));
  }
  return JSON.stringify(results);
});
const drop = step("drop", async (order: { lines: unknown[] }, s) => {
  order.lines.pop();
  if (s.attempt === 1) throw new Error("once");
  return order.lines.length;
});
const mutates = workflow("mutates", async (ctx) => {
  const order = { lines: lines() };
  const calls = [1, 2, 3].map(() => {
    const call = ctx.step(drop, order, { retry: { attempts: 2, initial: "1ms" } });
    order.lines.pop();
    return call;
  });
  return Promise.all(calls);
});

test("similar values stay apart, and each attempt gets its own copy of the input", async (t) => {
  const engine = await Engine.open({ dir: ":memory:", workflows: [passes, mutates] });
  t.after(() => engine.close());

  assert.equal(await engine.run(passes, "passes"), JSON.stringify(VALUES));
  assert.deepEqual(await engine.run(mutates, "mutates"), [99, 98, 97]);
});
