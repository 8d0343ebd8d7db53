/** Early turns, which the SDK takes before the host has a step's result. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate, setTimeout as sleep } from "node:timers/promises";
import { CancelledError, Engine, step, workflow } from "fusee";
import { until } from "./support.js";

const calls = new Map<string, number[]>();
const count = step("count", async ({ id, done }: { id: string; done: number }) => {
  calls.get(id)?.push(done);
  await setImmediate();
  return done + 1;
});
const endless = workflow("endless", async (ctx) => {
  let done = 0;
  try {
    for (;;) done = await ctx.step(count, { id: ctx.id, done });
  } catch (error) {
    assert.ok(error instanceof CancelledError);
    return ctx.step("clean up", () => done);
  }
});
const large = workflow("large", (ctx) =>
  ctx.step("large", () => "x".repeat(5_000_000)).catch((error) => error.name),
);
const timed = workflow("timed", async (ctx) => {
  const before = ctx.now().getTime();
  await ctx.step("pause", () => sleep(20));
  return ctx.now().getTime() - before;
});

test("early turns", async (t) => {
  const engine = await Engine.open({
    dir: ":memory:",
    workflows: [endless, large, timed],
    diagnostics: { "unstorable-result": "warn" },
  });
  t.after(() => engine.close());

  await t.test("a cancellation in a fast chain neither loses nor repeats a step", async () => {
    const cancel = async (id: string) => {
      const seen: number[] = [];
      calls.set(id, seen);
      const run = await engine.start(endless, id);
      await until(() => seen.length > 2);
      await run.cancel();
      const done = await run.result();
      assert.deepEqual(seen, [...seen.keys()]);
      assert.ok(done === seen.length || done === seen.length - 1, `${done} of ${seen.length}`);
    };
    await Promise.all(Array.from({ length: 20 }, (_, number) => cancel(`endless-${number}`)));
  });

  await t.test("code that has got a value early still gets the host's refusal", async () => {
    assert.equal(await engine.run(large, "large"), "PayloadTooLarge");
  });

  await t.test("the time includes the step", async () => {
    assert.ok((await engine.run(timed, "timed")) >= 18);
  });
});
