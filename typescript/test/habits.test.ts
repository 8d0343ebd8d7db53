/** Ordinary habits of Node programs give the right result, or an error or a warning at once. */

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { Readable } from "node:stream";
import { test } from "node:test";
import { EncodeError, NonRetryable, query, registerError, signal, step, update } from "fusee";
import { z } from "zod";
import { causeOf, until } from "./support.js";
import { logged, workbench } from "./workbench.js";

const { start, engine, lenient } = workbench(
  {
    any: {},
    cents: { schema: z.number().transform((euros) => euros * 100) },
    unlimited: {
      schema: z.object({ limit: z.number().or(z.literal(Infinity)).default(Infinity) }),
    },
    circular: { holdOn: [undefined as never] },
  },
  { options: { diagnostics: { "invalid-hold-on": "warn" } } },
);
const go = signal("go");

class Refused extends Error {}
registerError(Refused);

/** Returns the copy of a step's error, after it has also passed through the workflow. */
async function copyOf(error: Error): Promise<Error> {
  return causeOf(
    (await start("any", (ctx) => ctx.step("fail", () => Promise.reject(error)))).result(),
  );
}

test("an error loses only its largest fields, and none that merely looks like a credential", async () => {
  const kept = { status: 404, author: "Ada", maxTokens: 5, unauthorized: true };
  for (const error of [new Error("no"), new Refused("no")]) {
    const copy = await copyOf(Object.assign(error, { body: "字".repeat(25_000) }, kept));
    assert.deepEqual({ ...copy }, kept);
  }
  assert.deepEqual({ ...(await copyOf(Object.assign(new Error(), { authorization: "x" }))) }, {});
});

test("an unregistered subclass comes back as its nearest known base", async () => {
  class Card extends Refused {
    digits = [4, 2];
  }
  class Final extends NonRetryable {}
  class Several extends AggregateError {
    override name = "Several";
  }
  const card = await copyOf(new Card("no"));
  assert.ok(card instanceof Refused);
  assert.deepEqual({ ...card }, { digits: [4, 2] });
  const final = await copyOf(new Final("no"));
  assert.ok(final instanceof NonRetryable && final.name === "Final");
  const several = await copyOf(new Several([new RangeError("no")]));
  assert.ok(several instanceof AggregateError && several.errors[0] instanceof RangeError);
});

test("a numeric ID works, and a text that is cut in an emoji fails only its call", async () => {
  const run = await start("any", async (ctx) => ctx.waitFor(go).then(() => "\\ud83d"));
  const half = "🙂".slice(0, 1);
  await assert.rejects(engine().start({ kind: "workflow", name: "any" }, half), EncodeError);
  await assert.rejects(run.signal(go, undefined, { signalId: {} as never }), TypeError);
  await run.signal(go, undefined, { signalId: 42 as never });
  assert.equal(await run.result(), "\\ud83d");
});

test("all attempts of a step get the same random default", async () => {
  const ids = new Set<unknown>();
  const create = step<{ id?: string }>(
    "create",
    ({ id }, s) => assert.ok(ids.add(id) && s.attempt === 2),
    { schema: z.object({ id: z.string().default(randomUUID) }), retry: { attempts: 2 } },
  );
  await (await start("any", (ctx) => ctx.step(create, {}))).result();
  assert.match([...ids].join(), /^[\w-]{36}$/);
});

test("a schema may have a result that cannot be stored", async () => {
  const run = await start("unlimited", async (_, input) => String(Object(input).limit), {});
  assert.equal(await run.result(), "Infinity");
});

test("the log warns of a transform that each run of a chain repeats", async () => {
  const run = await lenient.start(
    "cents",
    async (ctx, fee) => ctx.ordinal > 1 || ctx.continueAsNew(fee),
    1,
  );
  await logged(run, /schema that changes its own result.*\[repeated-transform\]/);
});

test("a library may take many ticks between two operations", async () => {
  const double = step("double", (number: number) => 2 * number);
  const run = await start("any", (ctx) =>
    Readable.from([1, 2, 3])
      .map((number) => ctx.step(double, number), { concurrency: 2 })
      .toArray(),
  );
  assert.deepEqual(await run.result(), [2, 4, 6]);
});

test("the log warns of a run that nothing can wake, and of a sleep that nothing awaits", async () => {
  await logged(
    await lenient.start("any", () => new Promise(() => {})),
    /ctx has not returned.*\[stuck-run\]/,
  );
  const run = await lenient.start("any", async (ctx) => void ctx.sleep("1d"));
  await logged(run, /ends while a sleep or a waitFor is pending/);
});

test("a run whose holdOn has no class is held with its own error", async () => {
  const run = await start("circular", () => Promise.reject(new Error("the real one")));
  assert.match(await until(async () => (await run.describe()).heldText), /the real one/);
});

test("an omitted input of a query or an update differs from null", async () => {
  const [top, add] = [query<unknown, unknown>("top"), update<unknown, unknown>("add")];
  const run = await start("any", async (ctx) => {
    ctx.onQuery(top, (count = 10) => count);
    ctx.onUpdate(add, { handle: (count = 1) => count });
    await ctx.waitFor(go);
  });
  const calls = [run.query(top), run.update(add), run.query(top, null), run.update(add, null)];
  assert.deepEqual(await Promise.all(calls), [10, 1, null, null]);
});

test("a test engine skips the waits of a rate limit", async () => {
  const limits = [{ name: "hourly", size: 1, per: "1h" }];
  const run = await start("any", async (ctx) => {
    const began = +ctx.now();
    await ctx.map([1, 2, 3], () => ctx.step("call", () => {}, { limits }));
    return Math.round((+ctx.now() - began) / 3_600_000);
  });
  assert.equal(await run.result(), 2);
});
