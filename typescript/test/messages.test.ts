/** A run loses and misreads none of its signals, updates, inputs and options. */

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { test } from "node:test";
import { type Context, query, type Run, signal, step, update, workflow } from "fusee";
import { z } from "zod";
import { pending, until } from "./support.js";
import { logged, logOf, workbench } from "./workbench.js";

const [go, add] = [signal("go"), signal<number>("add")];
const state = query<void, unknown>("state");

const schema = z.object({
  id: z.string().default(() => randomUUID()),
  euros: z.number().transform((euros) => euros * 100),
  lines: z.array(z.object({ at: z.date().default(() => new Date()) })),
  unit: z
    .string()
    .default("kg")
    .transform((unit) => [unit]),
});
const order = { euros: 5, lines: [{}] } as never;
const priced = workflow(
  "priced",
  async (ctx, input) => {
    ctx.onQuery(state, () => input);
    return input;
  },
  { schema },
);
const { start, engine, lenient } = workbench({ any: {} }, { others: [priced] });

/** A run that has ended is replayed for each query. */
async function assertReplays(run: Run): Promise<void> {
  const result = await run.result();
  assert.deepEqual(await run.query(state), result);
}

test("a signal without a value differs from a timeout, however it is sent", async () => {
  const checked = signal("checked", { schema: z.void() });
  const run = await start("any", async (ctx) => {
    const seen: unknown[] = [];
    ctx.onQuery(state, () => seen);
    for (const one of [go, go, checked, go]) seen.push(await ctx.waitFor(one, { timeout: "1d" }));
    return seen;
  });
  await run.signal(go);
  await run.signal(go, undefined, { signalId: "click" });
  await run.signal(checked);
  assert.deepEqual(await run.result(), [null, null, null, undefined]);
  await assertReplays(run);
});

test("a default is drawn once, also beside a transform and for a child", async () => {
  const parent = await start("any", (ctx) => ctx.child(priced, "child", order));
  await parent.result();
  for (const run of [await engine().start(priced, "root", order), engine().get(priced, "child")]) {
    const { euros, unit } = await run.result();
    assert.deepEqual([euros, unit], [500, ["kg"]]);
    await assertReplays(run);
  }
});

test("the log warns at once of a schema that a replay would not repeat", async () => {
  const run = await lenient.start("any", (ctx) => ctx.waitFor(signal("order", { schema })));
  await run.signal(signal<unknown>("order"), order);
  await logged(
    run,
    /schema for the input of signal order that gives another result.*\[varying-schema\]/,
  );
});

test("an option that is undefined leaves the step's own in force", async () => {
  const second = (_: void, s: { attempt: number }) => s.attempt === 2 || assert.fail();
  const flaky = step("flaky", second, { retry: { attempts: 2 } });
  const run = await start("any", (ctx) => ctx.step(flaky, undefined, { retry: undefined }));
  assert.equal(await run.result(), true);
});

test("updates and queries take a plain name, and a validator may return its reason or false", async () => {
  const validate = (count: number) => (count > 0 ? undefined : "must be positive");
  const [named, defined] = [update<number, number>("named"), update<number, number>("defined")];
  const even = update<number, number>("even");
  const run = await start("any", (ctx) => {
    const cart: number[] = [];
    const handle = (count: number) => cart.push(count);
    ctx.onUpdate("named", { validate, handle });
    ctx.onUpdate(defined, { validate, handle });
    ctx.onUpdate(even, { validate: (count) => count % 2 === 0, handle });
    ctx.onQuery("state", () => {
      ctx.log.info("asked");
      return cart;
    });
    return ctx.waitFor(go);
  });
  await assert.rejects(run.update(named, -1), { name: "UpdateRejected", message: /be positive/ });
  await run.update(named, 1);
  await assert.rejects(run.update(defined, -2), { name: "UpdateRejected", message: /be positive/ });
  await run.update(defined, 2);
  await assert.rejects(run.update(even, 3), { name: "UpdateRejected", message: /returned false/ });
  await run.update(even, 4);
  assert.deepEqual(await run.query(state), [1, 2, 4]);
  await logged(run, /asked/);
});

test("journalSize() is the position of the newest operation, also on replay", async () => {
  const run = await start("any", async (ctx) => {
    const sizes = [ctx.journalSize()];
    ctx.onQuery(state, () => sizes);
    ctx.onSignal(add, () => {});
    ctx.onUpdate("touch", { handle() {} });
    await ctx.waitFor(go);
    ctx.now();
    ctx.uuid();
    ctx.patched("none");
    ctx.setStatus("none");
    ctx.setSearch({ Total: 1 });
    await ctx.sleep("1s");
    const key = await ctx.step("key", () => ctx.key());
    sizes.push(ctx.journalSize(), Number(key.split("/").at(-1)));
    return sizes;
  });
  await run.signal(add, 1);
  await run.update(update("touch"), undefined);
  await run.signal(go);
  assert.deepEqual(await run.result(), [0, 8, 8]);
  await assertReplays(run);
});

test("a workflow can wait for its handlers before it continues as new", async () => {
  const run = await start("any", async (ctx, input) => {
    if (input) return input;
    const seen: unknown[] = [];
    const slow = (time: string) => () => ctx.sleep(time).then(() => seen.push(time));
    ctx.onSignal(add, slow("1h"));
    ctx.onUpdate("add", { handle: slow("1m") });
    await ctx.waitFor(go);
    seen.push(ctx.runningUpdates, ctx.runningSignalHandlers);
    await ctx.condition(() => !ctx.runningUpdates && !ctx.runningSignalHandlers);
    return ctx.continueAsNew(seen);
  });
  await run.signal(add, 1);
  await run.startUpdate(update("add"), undefined);
  await run.signal(go);
  assert.deepEqual(await run.result(), [1, 1, "1m", "1h"]);
});

test("the log warns of a handler that outlasts continueAsNew", async () => {
  const run = await lenient.start("any", async (ctx) => {
    if (ctx.ordinal > 1) return;
    ctx.onSignal(add, () => ctx.sleep("1h"));
    await ctx.waitFor(go);
    return ctx.continueAsNew(1);
  });
  await run.signal(add, 1);
  await run.signal(go);
  await logged(run, /still runs handlers .*ctx\.runningSignalHandlers.*\[handlers-at-continue\]/);
});

const readers: Record<string, (ctx: Context<unknown>, items: number[]) => unknown> = {
  handler: (ctx, items) => ctx.onSignal(add, (item) => items.push(item)),
  async wait(ctx, items) {
    for (;;) items.push(await ctx.waitFor(add));
  },
};

for (const [reader, read] of Object.entries(readers)) {
  test(`messages during a finally block go to the next run, past a ${reader}`, async () => {
    let release: ((value: unknown) => void) | undefined;
    const run = await start(
      "any",
      async (ctx, input) => {
        const items = input as number[];
        ctx.onQuery(state, () => items);
        ctx.onUpdate("ordinal", { handle: () => ctx.ordinal });
        read(ctx, items);
        if (ctx.ordinal > 1) return ctx.waitFor(go).then(() => items);
        try {
          return ctx.continueAsNew(items);
        } finally {
          await ctx.step("unlock", () => new Promise((resolve) => (release = resolve)));
        }
      },
      [],
    );
    await until(() => release);
    const ordinal = run.update(update("ordinal"), undefined);
    for (const item of [1, 2, 3]) await run.signal(add, item);
    assert.deepEqual(await run.query(state), []);
    release?.(null);
    assert.equal(await ordinal, 2);
    await until(async () => ((await run.query(state)) as number[]).length === 3);
    await run.signal(go);
    assert.deepEqual(await run.result(), [1, 2, 3]);
    assert.doesNotMatch(logOf(run).join(), /continueAsNew/);
  });
}

test("buffered signals behind the one that ends a run go to the next, in their order", async () => {
  const run = await start(
    "any",
    async (ctx, input) => {
      const items = input as number[][];
      if (ctx.ordinal === 1) await ctx.waitFor(go);
      if (items.length === 3) return items;
      ctx.onSignal(add, (item) => items.push([ctx.ordinal, item]));
      await ctx.condition(() => items.length === ctx.ordinal);
      return ctx.continueAsNew(items);
    },
    [],
  );
  for (const item of [7, 8, 9]) await run.signal(add, item);
  await run.signal(go);
  assert.equal(JSON.stringify(await run.result()), "[[1,7],[2,8],[3,9]]");
});

test("a continueAsNew that is not returned is logged, and its run still gets signals", async () => {
  let release: ((value: unknown) => void) | undefined;
  const run = await lenient.start("any", async (ctx) => {
    const items: number[] = [];
    ctx.onQuery(state, () => items);
    ctx.onSignal(add, (item) => items.push(item));
    ctx.continueAsNew(items);
    await ctx.step("slow", () => new Promise((resolve) => (release = resolve)));
    await ctx.waitFor(go);
  });
  await until(() => release);
  await run.signal(add, 1);
  release?.(null);
  await pending(run, "go");
  await run.signal(add, 2);
  assert.deepEqual(await run.query(state), [1, 2]);
  await logged(run, /after ctx\.continueAsNew\(\.\.\.\) at .*messages\.test\.js:\d+/);

  const loop = await lenient.start("any", async (ctx) => {
    for (const time of ["1m", "1m", "1000d"]) {
      await ctx.sleep(time);
      await ctx.continueAsNew(1);
    }
  });
  const inHandler = await lenient.start("any", async (ctx) => {
    ctx.onSignal(go, () => ctx.continueAsNew(1));
    await ctx.sleep("1000d");
  });
  await inHandler.signal(go);
  await (await lenient.engine()).skip("3m");
  for (const one of [loop, inHandler])
    await logged(one, /write `return ctx\.continueAsNew.*\[work-after-continue\]/);
});
