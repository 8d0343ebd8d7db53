/** Schemas, for input from this SDK and from senders that do not have them. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { Engine, pythonWorkflow, query, type Schema, signal, update, workflow } from "fusee";
import { causeOf, pending, temporaryDirectory, until } from "./support.js";

const schemaOf = <T>(parse: (value: unknown) => T | undefined): Schema<T> => ({
  "~standard": {
    validate(given) {
      const value = parse(given);
      return value === undefined ? { issues: [{ message: "bad", path: [{ key: 0 }] }] } : { value };
    },
  },
});
/** It changes its own result, so a second application would show. */
const cents = schemaOf((euros) => (typeof euros === "number" ? euros * 100 : undefined));
let draws = 0;
const drawn = schemaOf((given) => given ?? ++draws);

function define(schema?: Schema<number>) {
  const [paid, tip] = [signal("paid", { schema }), signal("tip", { schema })];
  const add = update<number, number>("add", { schema });
  const plus = query<number, number>("plus", { schema });
  const till = workflow(
    "till",
    async (ctx, first: number) => {
      const seen = [first];
      ctx.onSignal(tip, (value) => seen.push(value));
      ctx.onUpdate(add, { handle: (value) => seen.push(value) });
      ctx.onQuery(plus, (value) => first + value);
      for (let left = 2; left > 0; left--) {
        seen.push(await ctx.waitFor(paid));
        await ctx.step("book", () => {});
      }
      return seen;
    },
    { schema },
  );
  return { paid, tip, add, plus, till };
}
const [checked, outside] = [define(cents), define()];
const bad = "1" as never;
const numbered = workflow("numbered", async (_, input: unknown) => input, { schema: drawn });
const sender = workflow("sender", async (ctx) => {
  const calls = [
    async () => ctx.child(checked.till, "refused", bad),
    async () => ctx.external("a").signal(checked.paid, bad),
    async () => ctx.child(outside.till, "unchecked", bad),
  ];
  return Promise.all(calls.map((call) => call().catch((error) => error.name)));
});

test("a schema applies once to each input, whoever sends it", async (t) => {
  const dir = temporaryDirectory(t);
  const before = await Engine.open({ dir, workflows: [outside.till] });
  t.after(() => before.close());
  const old = await before.start(outside.till, "old", 1);
  await old.signal(outside.tip, bad);
  await old.signal(outside.paid, 2);
  await until(async () => (await old.journal()).length >= 4);
  await before.close();

  const diagnostics = { "unreadable-signal": "warn", "signal-id-reused": "warn" } as const;
  const open = () => Engine.open({ dir, diagnostics, workflows: [checked.till, numbered, sender] });
  let engine = await open();
  t.after(() => engine.close());

  await t.test("a bad start or schedule is refused, and nothing is stored", async () => {
    const mismatch = { name: "PayloadMismatch", message: /input\[0\]: bad/ };
    await assert.rejects(engine.start(checked.till, "bad", bad), mismatch);
    await assert.rejects(engine.start(outside.till, "bad", bad), mismatch);
    await assert.rejects(engine.start(outside.till, "bad", undefined as never), mismatch);
    const bare = engine.start(pythonWorkflow<{ euros: number }>("till"), "bad", { euros: 1 });
    await assert.rejects(bare, /takes \{"input": VALUE\}/);
    await assert.rejects(engine.get("bad").describe(), { name: "RunNotFound" });
    const put = engine.schedules.put("bad", { every: "1d" }, outside.till, bad);
    await assert.rejects(put, /input\[0\]: bad/);
  });

  await t.test("a default is stored with the start", async () => {
    const run = await engine.start({ ...numbered, schema: undefined }, "n", undefined);
    assert.deepEqual([await run.result(), draws], [1, 1]);
  });

  await t.test("bad messages are refused or stay unread", async () => {
    for (const [id, { till, paid, tip, add, plus }] of Object.entries({ checked, outside })) {
      const run = await engine.start(till, id, 1);
      await assert.rejects(run.update(add, bad), /update add\[0\]: bad/);
      await assert.rejects(run.query(plus, bad), /query plus\[0\]: bad/);
      await run.signal(outside.tip, bad);
      assert.match(String((await run.signal(outside.paid, bad)).warning), /paid\[0\]: bad/);
      const once = (value: number) => run.signal(tip, value, { signalId: "once" });
      assert.deepEqual(await once(2), { inputDiffers: false, warning: null });
      assert.equal((await once(9)).inputDiffers, true);
      await run.update(add, 3);
      await run.signal(paid, 4);
      await until(async () => (await run.journal()).length >= 5);
      await pending(run, "paid");
      assert.equal(await run.query(plus, 1), 200);
      assert.deepEqual((await run.describe()).unreadSignals, { tip: 1, paid: 1 });
    }
  });

  await t.test("another workflow gets the refusal, or its child fails", async () => {
    const names = await engine.run(sender, "sender");
    assert.deepEqual(names, ["PayloadMismatch", "PayloadMismatch", "WorkflowFailed"]);
    assert.equal((await causeOf(engine.get("unchecked").result())).name, "PayloadMismatch");
  });

  await t.test("a replay gets the same values, also those from before the schema", async () => {
    await engine.close();
    engine = await open();
    const results = ["checked", "outside", "old"].map(async (id) => {
      await engine.get(id).signal(checked.paid, 5);
      return engine.get(id).result();
    });
    const all = [100, 200, 300, 400, 500];
    assert.deepEqual(await Promise.all(results), [all, all, [1, "1", 2, 500]]);
    await engine.close();
  });
});
