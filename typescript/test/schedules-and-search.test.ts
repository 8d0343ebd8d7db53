/** The headers and the repeats of a schedule, and code that reads its own search attributes. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { Engine, query, signal, workflow } from "fusee";
import { pending, temporaryDirectory, until } from "./support.js";

test("a schedule gives its headers to a backfill and to its repeat", async (t) => {
  const seen: string[] = [];
  const report = workflow("report", async (ctx) => {
    await ctx.step("note", () => void seen.push(`${ctx.id} ${ctx.headers.tenantId}`));
  });
  const engine = await Engine.open({ dir: ":memory:", workflows: [report] });
  t.after(() => engine.close());
  const options = { headers: { tenantId: "acme" }, paused: true };
  await engine.schedules.put("s", { every: "1d" }, report, undefined, options);

  const period = { start: new Date("2024-05-01"), end: new Date("2024-05-01") };
  const accepted: number[] = [];
  for (const repeat of [undefined, false, true]) {
    accepted.push((await engine.schedules.backfill("s", { ...period, repeat })).accepted);
  }

  assert.deepEqual(accepted, [1, 0, 1]);
  await until(() => seen.length === 2);
  assert.deepEqual(seen, ["s@2024-05-01T00:00:00Z acme", "s@2024-05-01T00:00:00Z-repeat-1 acme"]);
});

test("a replay reads the recorded search attributes, although the code sets others", async (t) => {
  const [go, seen] = [signal("go"), query<void, unknown[]>("seen")];
  const names = ["Stage", "Due", "Tags", "Total", "Paid", "toString"];
  const staged = (stage: string) =>
    workflow("staged", async (ctx) => {
      const reads = [ctx.getSearch("Stage"), ctx.getSearch("Paid")];
      ctx.onQuery(seen, () => names.map((name) => ctx.getSearch(name)));
      ctx.setSearch({ Stage: stage, Due: new Date(1001), Tags: ["a"], Total: 1.5, Paid: null });
      await ctx.waitFor(go);
      reads.push(ctx.getSearch("Stage"));
      ctx.setSearch({ Stage: "done" });
      return [...reads, ctx.getSearch("Stage")];
    });
  const expected = ["packed", new Date(1001), ["a"], 1.5, undefined, undefined];
  const [dir, old, changed] = [temporaryDirectory(t), staged("packed"), staged("boxed")];

  const first = await Engine.open({ dir, workflows: [old] });
  t.after(() => first.close());
  const search = { Stage: "new", Paid: false };
  const started = await first.start(old, "r", undefined, { search });
  await pending(started, "go");
  assert.deepEqual(await started.query(seen), expected);
  await first.close();

  const second = await Engine.open({ dir, workflows: [changed] });
  t.after(() => second.close());
  const run = second.get(changed, "r");
  assert.deepEqual(await run.query(seen), expected);
  await run.signal(go);
  assert.deepEqual(await run.result(), ["new", false, "packed", "done"]);
});
