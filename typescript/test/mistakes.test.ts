/** What newcomers get wrong where no compiler checks them, and what their tools do to the SDK. */

import assert from "node:assert/strict";
import { cpSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { pathToFileURL } from "node:url";
import { Client, type Context, Engine, StepWorker, signal, step, update, workflow } from "fusee";
import { causeOf, Program, pending, temporaryDirectory, until } from "./support.js";

const wrong = (value: unknown) => value as never;
const go = signal("go");
const echo = step("echo", (value: number) => value);

test("definitions, engines and clients refuse arguments that they would ignore", async () => {
  const code = async () => {};
  assert.throws(() => workflow("a", code, wrong({ verison: "2" })), /no option verison/);
  assert.throws(() => step("a", wrong({ timeout: "1s" }), wrong(code)), /options come last/);
  assert.throws(() => signal("a", wrong({ "~standard": {} })), /its options are schema/);
  assert.throws(() => Client.connect(wrong("http://127.0.0.1:1")), /as { url, .*not a string/);
  const open = (more: object) => Engine.open({ dir: ":memory:", command: "/nowhere", ...more });
  await assert.rejects(open({ key: "payload.keys" }), /settings: { encryption_key_file/);
  await assert.rejects(open({ workflows: { code } }), /must be an array/);
  await assert.rejects(Engine.open(wrong("./data")), /as { dir, workflows/);

  const warnings: string[] = [];
  process.on("warning", ({ message }) => warnings.push(message));
  workflow("a", code, wrong({ version: "2", retension: "1d" }));
  await until(() => warnings.some((one) => one.includes("no option retension")));
  assert.throws(() => StepWorker.start(wrong({ pool: "p", steps: [], slot: 1 })), /one step/);
  await until(() => warnings.some((one) => one.includes("no option slot")));
});

test("calls refuse such arguments too, except where a run has already passed them", async (t) => {
  const dir = temporaryDirectory(t);
  const mistakes: [(ctx: Context) => unknown, RegExp][] = [
    [(ctx) => ctx.condition(() => false, wrong("1h")), /as { timeout, signal }, not a string/],
    [(ctx) => ctx.condition(wrong(false)), /needs a function/],
    [(ctx) => ctx.waitFor(go, wrong({ timout: "1h" })), /no option timout/],
    [(ctx) => ctx.step(echo, 1, wrong(2)), /after its one input, not a number/],
    [(ctx) => ctx.child(waiting(), "child", undefined, wrong(2)), /after its one input/],
    [
      (ctx) => ctx.step(echo, 1, { retry: wrong(3) }),
      /retry must be an object with some of attempts/,
    ],
  ];
  const mistaken = workflow("mistaken", async (ctx, index: number) => mistakes[index]?.[0](ctx));
  const searched = workflow("searched", async (ctx) => {
    ctx.setSearch({ Coupon: wrong(undefined), Total: 1 });
    await ctx.waitFor(go);
    ctx.setSearch({ Customer: wrong({ name: "Ada" }) });
  });
  const waiting = (options?: never) =>
    workflow("waiting", async (ctx) => {
      await ctx.waitFor(go, options);
      return "done";
    });
  // The test above has left its unknown options in this process.
  const diagnostics = { "unknown-option": "warn" } as const;
  const first = await Engine.open({ dir, diagnostics, workflows: [waiting()] });
  t.after(() => first.close());
  await pending(await first.start(waiting(), "old"), "go");
  await first.close();

  const workflows = [mistaken, searched, waiting(wrong("1h"))];
  const engine = await Engine.open({ dir, diagnostics, workflows });
  t.after(() => engine.close());
  for (const [index, [, message]] of mistakes.entries()) {
    assert.match((await causeOf(engine.run(mistaken, `run-${index}`, index))).message, message);
  }

  const old = engine.get("old");
  await assert.rejects(old.signal(go, undefined, wrong({ id: "a" })), /its options are signalId/);
  await assert.rejects(old.update(update("add"), 1, wrong({ id: "a" })), /no option id/);
  await assert.rejects(old.result(wrong({ timeout: "1s" })), /no option timeout/);
  await assert.rejects(old.result(wrong(AbortSignal.abort())), /{ signal }, not an AbortSignal/);
  await assert.rejects(engine.start(mistaken, wrong(7), 0), /the run's ID, a string/);
  await assert.rejects(engine.start(mistaken, "two", 0, wrong(1)), /after its one input/);
  await old.signal(go);
  assert.equal(await old.result(), "done");

  const run = await engine.start(searched, "searched");
  await run.signal(go);
  assert.match(
    await until(async () => (await run.describe()).heldText),
    /'Customer' must be a string/,
  );
  assert.equal(await engine.count("Total = 1"), 1);
});

test("the SDK survives a bundler that renames its classes and has no import.meta.url", async (t) => {
  const dir = temporaryDirectory(t);
  cpSync(new URL(".", import.meta.resolve("fusee")), dir, { recursive: true });
  writeFileSync(join(dir, "package.json"), '{"type": "module"}');
  const edit = (file: string, change: (text: string) => string) =>
    writeFileSync(join(dir, file), change(readFileSync(join(dir, file), "utf8")));
  edit("workflow/site.js", (text) => text.replaceAll("import.meta.url", "undefined"));
  edit("errors.js", (text) =>
    text.replace("class RetriesExhausted", "const RetriesExhausted = class a"),
  );
  const load = (file: string) => import(pathToFileURL(join(dir, file)).href);
  const [{ RetriesExhausted }, { errorOf }] = [await load("index.js"), await load("failures.js")];
  assert.ok(errorOf({ type: "RetriesExhausted", message: "" }) instanceof RetriesExhausted);
});

test("one Ctrl-C drains under launchers that repeat it or look for listeners, and two do not", async (t) => {
  const shutdown = new URL("shutdown.js", import.meta.resolve("fusee")).href;
  const script = `
    import { drainOnSignal } from ${JSON.stringify(shutdown)};
    let now = 0;
    performance.now = () => now;
    setInterval(() => {}, 1000);
    drainOnSignal(() => new Promise(() => {}));
    process.emit("SIGINT", "SIGINT");
    console.log("listeners", process.listenerCount("SIGINT"));
    process.emit("SIGINT", "SIGINT");
    console.log("draining");
    now = 1000;
    process.emit("SIGINT", "SIGINT");`;
  const program = new Program(t, process.execPath, ["--input-type=module", "-e", script]);
  assert.equal(await program.line("listeners "), "1");
  assert.deepEqual(await program.ended, [null, "SIGINT"]);
  assert.deepEqual(program.lines, ["listeners 1", "draining"]);
});
