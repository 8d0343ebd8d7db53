/** After a deploy, the line of a new call decides whether it continues a loop that has changed. */

import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { type Context, Engine, signal, step, workflow } from "fusee";
import { pending, temporaryDirectory, until } from "./support.js";

type Code = (ctx: Context<unknown>, isNew: boolean) => Promise<unknown>;

const go = signal("go");
const mail = step("mail", (_: object) => null);

/** Returns how a run ends that waits during a deploy. With a long `prelude`, a replay omits lines. */
async function afterDeploy(t: TestContext, prelude: number, code: Code) {
  const dir = temporaryDirectory(t);
  const open = (isNew: boolean) => {
    const flow = workflow(
      "flow",
      async (ctx) => {
        for (let count = 0; count < prelude; count++) await ctx.step("prelude", () => {});
        await code(ctx, isNew);
      },
      { stopOnCancel: true },
    );
    return Engine.open({ dir, workflows: [flow], settings: { build: isNew ? "new" : "old" } });
  };
  {
    await using engine = await open(false);
    await pending(await engine.start("flow", "a"), "go");
  }
  await using engine = await open(true);
  const run = engine.get("a");
  await run.signal(go);
  return await until(async () => {
    const { held, status } = await run.describe();
    return held ?? (status === "completed" && status);
  });
}

const onboarding: Code = async (ctx, isNew) => {
  await ctx.step(mail, { subject: isNew ? "Welcome aboard" : "Welcome" });
  await ctx.waitFor(go);
  await ctx.step("count", () => 1);
  await ctx.step(mail, { subject: "Your trial has ended" });
};

const paging: Code = async (ctx, isNew) => {
  for (const page of [0, 1]) {
    await ctx.step(mail, { page, size: isNew ? 4 : 2 });
    if (page === 0) await ctx.waitFor(go);
    await ctx.step(mail, { subject: "A page is done" });
  }
};

for (const prelude of [0, 120]) {
  test(`a reworded call is no changed loop, after ${prelude} steps`, async (t) => {
    assert.equal(await afterDeploy(t, prelude, onboarding), "completed");
  });

  test(`a changed loop is held, also past another call of its step, after ${prelude} steps`, async (t) => {
    assert.equal(await afterDeploy(t, prelude, paging), "diagnostic:changed-loop");
  });
}
