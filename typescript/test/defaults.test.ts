/** Ordinary JavaScript in workflow code: races, the clock, random values, errors and results. */

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { test } from "node:test";
import { generateText } from "ai";
import { MockLanguageModelV3 } from "ai/test";
import { type Context, Engine, query, type Run, signal, workflow } from "fusee";
import { pending, temporaryDirectory, until } from "./support.js";
import { workbench } from "./workbench.js";

const { start } = workbench({ any: { stopOnCancel: true } });
const [approved, go] = [signal<string>("approved"), signal("go")];
const heldOf = (run: Run) => until(async () => (await run.describe()).held);

type Racer = (ctx: Context<unknown>) => Promise<unknown>;

/** The signal comes while the loser is alone, or once the second wait has begun. */
async function afterReminder(racer: Racer, isEarly: boolean) {
  const run = await start("any", async (ctx) => {
    await Promise.race([racer(ctx), Promise.resolve()]);
    await ctx.waitFor(go);
    return Promise.race([racer(ctx), ctx.sleep("second", "30d")]);
  });
  await pending(run, "go");
  if (isEarly) await run.signal(approved, "yes");
  await run.signal(go);
  if (!isEarly) await run.signal(approved, "yes");
  return run;
}

const direct: Racer = (ctx) => ctx.waitFor(approved);
const derived: Racer = (ctx) => ctx.waitFor(approved).then((answer) => answer);
const hidden: Racer = async (ctx) => await ctx.waitFor(approved);

test("a wait that has lost a Promise.race leaves the signal to the next wait", async () => {
  for (const run of [
    await afterReminder(direct, true),
    await afterReminder(direct, false),
    await afterReminder(derived, false),
  ]) {
    assert.equal(await run.result(), "yes");
  }
});

test("a loser that the SDK cannot replace holds the run", async () => {
  for (const run of [
    await afterReminder(derived, true),
    await afterReminder(hidden, true),
    await afterReminder(hidden, false),
  ]) {
    assert.equal(await heldOf(run), "diagnostic:forgotten-wait");
  }
});

test("the code may keep a loser, and a winner's signal is not given again", async () => {
  for (const racer of [direct, derived, hidden]) {
    const run = await start("any", async (ctx) => {
      const first = racer(ctx);
      await Promise.race([first, ctx.sleep("0s")]);
      const answers = [await Promise.race([first, ctx.waitFor(go)])];
      answers.push(await Promise.race([racer(ctx), ctx.waitFor(go)]));
      return [...answers, await racer(ctx)];
    });
    for (const answer of "abc") await run.signal(approved, answer);
    assert.deepEqual(await run.result(), ["a", "b", "c"]);
  }
});

test("the clock and random values are the same on replay, and real elsewhere", async (t) => {
  const drawn = query<void, unknown[]>("drawn");
  const draw = workflow("draw", async (ctx) => {
    const values = [Date.now(), new Date(), Math.random(), crypto.randomUUID(), randomUUID()];
    ctx.onQuery(drawn, () => values);
    await ctx.waitFor(go);
    return new Date() instanceof Date && Date.now() > Number(values[0]);
  });
  const [options, plainDate] = [{ dir: temporaryDirectory(t), workflows: [draw] }, Date];
  let before: unknown[];
  {
    await using engine = await Engine.open(options);
    before = await (await engine.start(draw, "a")).query(drawn);
    const other = await (await engine.start(draw, "b")).query(drawn);
    for (const index of [2, 3, 4]) assert.notEqual(other[index], before[index]);
  }
  await using engine = await Engine.open(options);
  const run = engine.get(draw, "a");
  assert.deepEqual(await run.query(drawn), before);
  await run.signal(go);
  assert.equal(await run.result(), true);
  assert.equal(Date, plainDate);
});

class HttpError extends Error {
  response = { status: 404, data: { token: "canary" }, socket: new URL("https://example.com") };
  config = { body: "canary" };
  get isGone() {
    return this.response.status === 404;
  }
}
class NotFound extends HttpError {}
class OtherError extends Error {}

const failing = (ctx: Context<unknown>) =>
  ctx.step("fetch", () => Promise.reject(new NotFound("gone"))).catch((error: HttpError) => error);

test("the copy of an unregistered error has its classes and its plain data", async () => {
  const run = await start("any", async (ctx) => {
    const error = await failing(ctx);
    const classes = [HttpError, NotFound, OtherError, TypeError].map((one) => error instanceof one);
    return [classes, error.isGone, JSON.stringify(error.response)];
  });
  const response = '{"status":404,"data":{}}';
  assert.deepEqual(await run.result(), [[true, true, false, false], true, response]);
});

test("a read of what that copy lacks holds the run", async () => {
  for (const read of [(e: HttpError) => e.config, (e: HttpError) => e.response.socket]) {
    const run = await start("any", async (ctx) => String(read(await failing(ctx))));
    assert.equal(await heldOf(run), "diagnostic:inexact-error-copy");
  }
});

test("a step may return an error, a typed array and a text that is cut within an emoji", async () => {
  const [embedding, text] = [new Float32Array([0.1, Number.NaN]), "😀 Thanks 😀".slice(1, -1)];
  const run = await start("any", (ctx) =>
    ctx.step("call", () => ({ embedding, text, error: new RangeError("no such row") })),
  );
  const { error, ...rest } = await run.result();
  assert.deepEqual(rest, { embedding, text });
  assert.ok(error instanceof RangeError && error.message === "no such row");
});

test("a step may return the result of generateText", async () => {
  const none = { noCache: 0, cacheRead: 0, cacheWrite: 0 };
  const model = new MockLanguageModelV3({
    doGenerate: {
      content: [{ type: "text", text: "hello" }],
      finishReason: { unified: "stop", raw: "stop" },
      usage: {
        inputTokens: { total: 3, ...none },
        outputTokens: { total: 1, text: 1, reasoning: 0 },
      },
      warnings: [],
    },
  });
  const run = await start("any", async (ctx) => {
    const result = await ctx.step("ask", () => generateText({ model, prompt: "hi" }));
    return [result.text, result.usage.totalTokens, result.steps[0]?.text];
  });
  assert.deepEqual(await run.result(), ["hello", 4, "hello"]);
});

test("a step that fails after the workflow's end holds the run only if nothing has awaited it", async () => {
  type Use = (step: Promise<unknown>, winner: Promise<unknown>) => Promise<unknown>;
  async function after(use: Use) {
    const [returned, failure] = [Promise.withResolvers<void>(), Promise.withResolvers<never>()];
    failure.promise.catch(() => {});
    const run = await start("any", async (ctx) => {
      await use(
        ctx.step("slow", () => failure.promise),
        ctx.step("fast", () => {}),
      );
      returned.resolve();
      return "done";
    });
    await returned.promise;
    await run.describe();
    failure.reject(new Error("down"));
    return run;
  }
  const awaiting: Use[] = [
    (step, winner) => Promise.race([step, winner]),
    (step, winner) => Promise.any([step, winner]),
    (step, winner) => Promise.race([step.catch(() => {}), winner]),
    (step, winner) => Promise.race([(async () => await step)(), winner]),
  ];
  for (const use of awaiting) assert.equal(await (await after(use)).result(), "done");
  const dropping: Use[] = [
    (_, winner) => winner,
    (step, winner) => Promise.resolve(void step.then(String)).then(() => winner),
  ];
  for (const use of dropping) {
    assert.equal(await heldOf(await after(use)), "diagnostic:unawaited-failure");
  }
});
