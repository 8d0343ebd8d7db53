/** How handlers and their shields end. The conformance suite compares the journals. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { Engine, signal, update, WorkflowCancelled, workflow } from "fusee";
import { causeOf, temporaryDirectory, until } from "./support.js";
import { workbench } from "./workbench.js";

const { start } = workbench({ stops: { stopOnCancel: true }, plain: {} });
const [go, paid, pay] = [signal("go"), signal<number>("paid"), update<void, unknown>("pay")];

test("a handler's shield delays the workflow's end only if the run had no stopOnCancel", async (t) => {
  const dir = temporaryDirectory(t);
  const names = ["never", "added", "always"];
  const open = (...options: (false | undefined)[]) => {
    const workflows = names.map((name, index) =>
      workflow(
        name,
        async (ctx) => {
          ctx.onUpdate(pay, { handle: () => ctx.shield(() => ctx.waitFor(paid)) });
          await ctx.waitFor(go).finally(() => ctx.setStatus("ended"));
        },
        { stopOnCancel: options[index] },
      ),
    );
    return Promise.all([Engine.open({ dir, workflows }), workflows]);
  };
  let [engine, workflows] = await open(undefined, undefined, false);
  t.after(() => engine.close());
  for (const one of workflows) {
    const run = await engine.start(one, one.name);
    await run.startUpdate(pay, undefined, { updateId: "u" });
    await run.cancel();
    await until(async () => (await run.describe()).statusText);
  }
  await engine.close();

  [engine] = await open(undefined, false, false);
  const outcomes = names.map(async (name) => {
    const run = engine.get(name);
    await run.signal(paid, 5);
    await assert.rejects(run.result(), WorkflowCancelled);
    return run.update(pay, undefined, { updateId: "u" }).catch(({ name }) => name);
  });

  assert.deepEqual(await Promise.all(outcomes), [5, 5, "UpdateFailed"]);
  await engine.close();
});

for (const first of ["handler", "workflow"]) {
  test(`a shield that outlives its handler keeps the run open, if the ${first} ends first`, async () => {
    let amount = 0;
    const run = await start("stops", async (ctx) => {
      const handle = async () => {
        void ctx.shield(async () => {
          const got = await ctx.waitFor(paid);
          await ctx.step("book", () => (amount = got));
        });
        if (first === "workflow") await ctx.waitFor(signal("never"));
      };
      ctx.onUpdate(pay, { handle });
      await ctx.waitFor(go).finally(() => ctx.setStatus("ended"));
    });
    await run.startUpdate(pay);
    await run.cancel();
    await until(async () => (await run.describe()).statusText);

    await run.signal(paid, 5);

    await assert.rejects(run.result(), WorkflowCancelled);
    assert.equal(amount, 5);
  });
}

test("only with stopOnCancel are all handlers cancelled before any of them goes on", async () => {
  const entries = (["stops", "plain"] as const).map(async (name) => {
    let [isLocked, count] = [false, 0];
    const run = await start(name, async (ctx) => {
      const handle = async () => {
        await ctx.condition(() => !isLocked);
        isLocked = true;
        count++;
        await ctx.waitFor(paid).finally(() => (isLocked = false));
      };
      ctx.onUpdate(pay, { handle });
      await ctx.waitFor(go);
      throw new Error("closed");
    });
    await run.startUpdate(pay);
    await run.startUpdate(pay);
    await run.signal(go);
    await causeOf(run.result());
    return count;
  });

  assert.deepEqual(await Promise.all(entries), [1, 2]);
});
