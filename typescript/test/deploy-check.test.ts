/** With `deployCheck`, the host replays the open runs through this program before it opens. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { Engine, signal, workflow } from "fusee";
import { temporaryDirectory, until } from "./support.js";

const paid = signal("paid");

test("a build that cannot continue a run is refused, and a harmless change opens", async (t) => {
  const dir = temporaryDirectory(t);
  const calls: string[] = [];
  const open = (build: string, before: string, after: string) => {
    const order = workflow("order", async (ctx) => {
      await ctx.step(before, () => calls.push(before));
      await ctx.waitFor(paid);
      await ctx.step(after, () => calls.push(after));
    });
    const options = { dir, workflows: [order], deployCheck: true, settings: { build } };
    return Engine.open(options).then((engine) => {
      t.after(() => engine.close());
      return { engine, order };
    });
  };
  const first = await open("one", "reserve", "ship");
  const run = await first.engine.start(first.order, "a");
  await until(async () => (await run.describe()).pending.some(({ name }) => name === "paid"));
  await first.engine.close();

  await assert.rejects(open("two", "screen", "ship"), {
    name: "DirectoryRefused",
    message: /failed its deploy check.*a\/1.*deploy-check\.test\.[jt]s:\d+/s,
  });

  const continued = (await open("three", "reserve", "send")).engine.get("a");
  await continued.signal(paid);
  await continued.result();
  assert.deepEqual(calls, ["reserve", "send"]);
});
