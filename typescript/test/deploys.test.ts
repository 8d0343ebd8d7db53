/** Deploys that a run survives, and one that has lost an error class. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { Engine, query, signal, workflow } from "fusee";
import { Program, ROOT, temporaryDirectory, until } from "./support.js";

const go = signal("go");
const state = query<void, { done: number; running: number; stamp: number }>("state");

function define(concurrency: number) {
  const logs = concurrency % 2 === 1;
  return workflow("flow", async (ctx) => {
    const seen = { done: 0, running: 0, stamp: 0 };
    ctx.onQuery(state, () => seen);
    if (logs) ctx.now();
    const first = await ctx.step("notify", () => (logs ? 1 : undefined));
    seen.stamp = +ctx.now();
    const item = async (number: number) => {
      if (logs) await ctx.condition(() => +ctx.now() >= seen.stamp);
      seen.running++;
      await ctx.waitFor(go);
      seen.running--;
      seen.done++;
      return number;
    };
    return [first, await ctx.map(Array(24).keys(), item, { concurrency })];
  });
}

test("a deploy may change a map's limit, the reads of the time, and an empty result", async (t) => {
  const dir = temporaryDirectory(t);
  const stamps = new Set<number>();
  for (const [round, concurrency] of [4, 1, 5, 2].entries()) {
    const flow = define(concurrency);
    const engine = await Engine.open({ dir, workflows: [flow] });
    t.after(() => engine.close());
    const run = round === 0 ? await engine.start(flow, "a") : engine.get(flow, "a");
    for (let count = 0; count < 5; count++) await run.signal(go);
    await until(async () => (await run.query(state)).done === 5 * (round + 1));
    const { running, stamp } = await run.query(state);
    assert.equal(running, concurrency);
    stamps.add(stamp);
    if (round === 3) {
      for (let count = 0; count < 4; count++) await run.signal(go);
      assert.deepEqual(await run.result(), [undefined, [...Array(24).keys()]]);
    }
    await engine.close();
  }
  assert.equal(stamps.size, 1);
});

const SHOP = `
import { Engine, query, registerError, signal, workflow } from "fusee";
const [dir, build, name] = process.argv.slice(1);
class Declined extends Error {}
registerError(Declined, name);
const flow = workflow("flow", async (ctx) => {
  const error = await ctx.step("pay", () => { throw new Declined("no") }).catch((it) => it);
  ctx.onQuery("seen", () => error instanceof Declined);
  await ctx.waitFor(signal("go"));
});
const engine = await Engine.open({ dir, workflows: [flow], settings: { build } });
const run = build === "a" ? await engine.start(flow, "a") : engine.get(flow, "a");
let seen;
while (seen === undefined) {
  seen = await run.query(query("seen")).catch((it) => (it.name === "UnknownQuery" ? undefined : it.message));
}
console.log("seen:", seen);
await engine.close();
`;

test("a run is held until a build has the class as which it saw an error", async (t) => {
  const dir = temporaryDirectory(t);
  const deploy = async (build: string, name: string) => {
    const parameters = ["--input-type=module", "-e", SHOP, dir, build, name];
    const program = new Program(t, process.execPath, parameters, `${ROOT.pathname}typescript`);
    await program.ended;
    return program.line("seen: ");
  };
  assert.equal(await deploy("a", "Declined"), "true");
  assert.match(await deploy("b", "Refused"), /as Declined in build a/);
  assert.equal(await deploy("c", "Declined"), "true");
});
