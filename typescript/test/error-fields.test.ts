/** The fields of registered errors reach code unchanged, while reports mask their credentials. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { Engine, registerError, StepWorker, step, update, workflow } from "fusee";
import { causeOf, freePort } from "./support.js";

const URL = "https://ada:pw@pay.example/confirm?token=abc123&page=2";
const MASKED = "https://***@pay.example/confirm?token=***&page=2";

class Unconfirmed extends Error {
  readonly url = URL;
}
registerError(Unconfirmed);
const ofLibrary = () => Object.assign(new Error("refused"), { url: URL });
const errors = {
  own: () => new Unconfirmed("confirm", { cause: ofLibrary() }),
  group: () => new AggregateError([new Unconfirmed(), ofLibrary()]),
};
const urlsOf = (error: unknown) =>
  (error instanceof AggregateError ? error.errors : [error, (error as Error).cause]).map(
    ({ url }) => url,
  );

const charge = step("charge", (kind: keyof typeof errors) => Promise.reject(errors[kind]()));
const confirm = update<void, void>("confirm");
const catching = workflow("catching", async (ctx, pool: string | undefined) => {
  ctx.onUpdate(confirm, { handle: () => Promise.reject(errors.own()) });
  const own = await ctx.step(charge, "own", { pool }).catch((error) => error);
  const group = await ctx.step(charge, "group", { pool }).catch((error) => error);
  return [urlsOf(own), urlsOf(group), own.stack.includes("Data: ")];
});
const failing = workflow("failing", (ctx) => ctx.step(charge, "own"));

test("the fields of a registered error", async (t) => {
  const api = `127.0.0.1:${await freePort()}`;
  const workflows = [catching, failing];
  const engine = await Engine.open({ dir: ":memory:", workflows, settings: { api } });
  const worker = StepWorker.start({ url: `http://${api}`, pool: "bank", steps: [charge] });
  t.after(() => worker.close().then(() => engine.close()));
  const expected = [URL, MASKED];

  await t.test("come back from a local step and from a step worker", async () => {
    for (const pool of [undefined, "bank"]) {
      assert.deepEqual(await engine.run(catching, `in ${pool}`, pool), [expected, expected, false]);
    }
  });

  await t.test("reach the caller of a run or an update", async () => {
    assert.deepEqual(urlsOf(await causeOf(engine.run(failing, "failed"))), expected);
    const run = await engine.start(catching, "waiting", "nobody");
    assert.deepEqual(urlsOf(await run.update(confirm).catch(({ cause }) => cause)), expected);
  });

  await t.test("are masked in reports", async () => {
    for (const id of ["in undefined", "in bank", "failed"]) {
      const reports = JSON.stringify([
        await engine.get(id).describe(),
        await engine.get(id).journal(),
      ]);
      assert.doesNotMatch(reports, /abc123|ada:pw/);
      if (id === "failed") assert.ok(reports.includes(MASKED));
    }
  });
});
