/** The SDK takes batches of results, and uses the host's messages for starts and results. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { Engine, query, step, workflow } from "fusee";

const STEPS = 40;
const seenSoFar = query<void, unknown[]>("seen");
const double = step("double", (number: number) => 2 * number);
const numbers = Array.from({ length: STEPS }, (_, number) => number);

let loads = 0;
const mixed = workflow("mixed", async (ctx) => {
  const seen: unknown[] = [];
  loads++;
  ctx.onQuery(seenSoFar, () => seen);
  for (const number of numbers) {
    seen.push(await ctx.step(double, number), ctx.random());
    if (number === 20) seen.push(ctx.patched("half"));
    if (number === 30) seen.push(await ctx.race(() => [ctx.step(double, 1), ctx.sleep("1h")]));
  }
  await Promise.all(numbers.map(async (number) => seen.push(await ctx.step(double, number))));
  return seen;
});
const parallel = workflow("parallel", (ctx) =>
  Promise.all(numbers.map(async (number) => ctx.step(double, await ctx.step(double, number)))),
);
const echo = workflow("echo", async (_ctx, input: unknown) => [input]);

test("batches and direct calls", async (t) => {
  const engine = await Engine.open({ dir: ":memory:", workflows: [mixed, parallel, echo] });
  t.after(() => engine.close());

  await t.test("one replay in batches gives the code what it got at first", async () => {
    const run = await engine.start(mixed, "mixed");
    const seen = await run.result();
    loads = 0;
    assert.deepEqual(await run.query(seenSoFar), seen);
    assert.equal(loads, 1);
  });

  await t.test("each parallel step gets its own result", async () => {
    const expected = numbers.map((number) => 4 * number);
    assert.deepEqual(await engine.run(parallel, "parallel"), expected);
  });

  await t.test("runs that start together keep their IDs and inputs", async () => {
    const inputs = [undefined, null, { $fusee: 1 }, new Date(0), ...numbers];
    const results = inputs.map((input, at) => engine.run(echo, `a/b?c=%${at} é`, input));
    assert.deepEqual(
      await Promise.all(results),
      inputs.map((input) => [input]),
    );
  });
});
