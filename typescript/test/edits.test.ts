/** The rows of the guide's table of edits that deploys.test.ts lacks, and that page's examples. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { type AnyWorkflow, type Context, Engine, signal, step, update, workflow } from "fusee";
import * as page from "../build/manual/guide/changing-code.js";
import { pending, temporaryDirectory, until } from "./support.js";

const go = signal("go");
const add = update<number, void>("add");
const echo = step("echo", (value: unknown) => value);

type Code = (ctx: Context<void>, isNew: boolean, deployed: () => Promise<void>) => Promise<unknown>;

/** Returns code that calls an operation before the deploy and after it. */
const around =
  (call: (ctx: Context<void>, isNew: boolean) => Promise<unknown>): Code =>
  async (ctx, isNew, deployed) => {
    const first = await call(ctx, isNew);
    await deployed();
    return [first, await call(ctx, isNew)];
  };

const stepsBecome = (names: string) =>
  around(async (ctx, isNew) => {
    for (const name of isNew ? names : "ab") await ctx.step(name, () => 1);
  });

const checkIn =
  (part: "validate" | "handle"): Code =>
  (ctx, isNew, deployed) => {
    ctx.onUpdate(add, { handle() {}, [part]: () => assert.ok(!isNew) });
    return deployed().then(() => "done");
  };

/** The code of each edit, with its run's result or the reason of its hold. */
const EDITS: Record<string, [Code, unknown]> = {
  body: [
    around((ctx, isNew) => ctx.step("work", () => isNew, isNew ? { timeout: "1m" } : {})),
    [false, true],
  ],
  between: [around(async (ctx, isNew) => Number(await ctx.step(echo, 2)) + Number(isNew)), [3, 3]],
  input: [around((ctx, isNew) => ctx.step(echo, isNew)), [false, true]],
  field: [around((ctx, isNew) => ctx.step(echo, isNew ? { note: "" } : {})), [{}, { note: "" }]],
  sleep: [
    (ctx, isNew, deployed) =>
      ctx.race(() => [ctx.sleep(isNew ? "1ms" : "1d"), deployed().then(() => "asleep")]),
    "asleep",
  ],
  handler: [
    (ctx, isNew, deployed) => (isNew ? checkIn("handle")(ctx, false, deployed) : deployed()),
    "done",
  ],
  later: [(ctx, isNew, deployed) => deployed().then(() => isNew && ctx.step(echo, 1)), 1],
  updateValidator: [checkIn("validate"), "done"],
  updateHandler: [checkIn("handle"), "nondeterminism"],
  added: [stepsBecome("acb"), "nondeterminism"],
  removed: [stepsBecome("b"), "nondeterminism"],
  reordered: [stepsBecome("ba"), "nondeterminism"],
  renamed: [stepsBecome("ac"), "nondeterminism"],
  moved: [
    around(async (ctx, isNew) => {
      for (const item of isNew ? "ba" : "ab") await ctx.step(echo, item);
    }),
    "moved-input",
  ],
  version: [(_ctx, _isNew, deployed) => deployed(), "no-code"],
  taskOrder: [
    around(async (ctx, isNew) => {
      const names = [...(isNew ? "ba" : "ab")];
      return (await Promise.all(names.map((name) => ctx.step("name", () => name)))).join("");
    }),
    ["ab", "ba"],
  ],
};

const define = (isNew: boolean) =>
  Object.entries(EDITS).map(([name, [code]]) =>
    workflow<void, unknown>(name, (ctx) => code(ctx, isNew, () => ctx.waitFor(go)), {
      version: isNew && name === "version" ? "2" : "1",
      stopOnCancel: true,
    }),
  );

const open = (dir: string, build: string, workflows: AnyWorkflow[], deployCheck = false) =>
  Engine.open({ dir, workflows, deployCheck, settings: { build } });

test("each edit has the effect that the table states", async (t) => {
  const dir = temporaryDirectory(t);
  {
    await using engine = await open(dir, "old", define(false));
    for (const one of define(false)) {
      const run = await engine.start(one, one.name);
      await pending(run, "go");
      if (one.name.startsWith("update")) await run.update(add, 5);
    }
  }
  await using engine = await open(dir, "new", define(true));
  for (const [name, [, expected]] of Object.entries(EDITS)) {
    const run = engine.get(name);
    await run.signal(go);
    await until(() => run.describe().then(({ held, status }) => held || status !== "running"));
    assert.deepEqual([name, (await run.describe()).held ?? (await run.result())], [name, expected]);
  }
});

test("the deploy check judges the page's examples", async (t) => {
  const dir = temporaryDirectory(t);
  {
    await using engine = await page.openEngine(dir);
    assert.equal(await engine.run(page.order2, "order-2", "tea"), "shipped tea");
    const run = await engine.start(page.order1, "order-1", "tea");
    await until(async () => (await run.describe()).pending[0]?.kind === "sleep");
  }
  await assert.rejects(open(dir, "retired", [page.retired], true), { name: "DirectoryRefused" });
  for (const [index, code] of [page.renamed, page.patched].entries()) {
    await (await open(dir, `build-${index}`, [code], true)).close();
  }
});
