/** The log warns at once of a time or a random value that a replay would not get again. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { runInThisContext } from "node:vm";
import { query, signal } from "fusee";
import { logged, logOf, workbench } from "./workbench.js";

const sources = () => [Date.now, Math.random, crypto.randomUUID];
const originals = sources();
const { start } = workbench({ any: {} });

test("each such call is named once, and the run goes on with the real value", async () => {
  const before = Date.now();
  const run = await start("any", async (ctx) => {
    const draw = () => [Date.now(), Math.random(), crypto.randomUUID()] as const;
    await ctx.step("first", () => 1);
    const [drawn] = [draw(), draw()];
    ctx.log.info("ended");
    return drawn;
  });
  const [time, number, id] = await run.result();
  assert.ok(time >= before && number < 1 && id.length === 36);
  await logged(run, /ended/);
  const warning = /WARNING.* calls (\S+) at \S+unrecorded.test.js:\d+ in draw, .* use (\S+),/;
  assert.deepEqual(
    logOf(run).map((line) => warning.exec(line)?.slice(1).join(" ")),
    [
      "Date.now() ctx.now()",
      "Math.random() ctx.random()",
      "crypto.randomUUID() ctx.uuid()",
      undefined,
    ],
  );
});

test("steps, queries, libraries and the application are left alone", async () => {
  const [go, age] = [signal("go"), query<void, number>("age")];
  const logger = runInThisContext("() => Date.now()", "/app/node_modules/logger/index.js");
  const run = await start("any", async (ctx) => {
    ctx.onQuery(age, () => Date.now());
    logger(ctx.random(), ctx.now(), ctx.uuid());
    await ctx.step("read", () => assert.deepEqual(sources(), originals, String(Date.now())));
    await ctx.waitFor(go);
    ctx.log.info("ended");
  });
  await run.query(age);
  await run.signal(go);
  await run.result();
  await logged(run, /ended/);
  assert.equal(logOf(run).length, 1);
  assert.deepEqual(sources(), originals);
});
