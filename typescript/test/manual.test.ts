/** Runs the programs of the manual, which extract-manual.js and the compiler have prepared. */

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { type TestContext, test } from "node:test";
import { fileURLToPath } from "node:url";
import { Engine } from "fusee";
import { freePort, Program, ROOT, temporaryDirectory } from "./support.js";

const compiled = (name: string) => new URL(`../build/manual/${name}.js`, import.meta.url);
const program = (t: TestContext, dir: string, name: string, ...parameters: string[]) =>
  new Program(t, process.execPath, [fileURLToPath(compiled(name)), ...parameters], dir);

/** Returns the indented lines that follow a text on a page. */
function outputAfter(page: string, text: string): string[] {
  const rest = readFileSync(new URL(`docs/${page}`, ROOT), "utf8").split(`${text}\n\n`)[1];
  assert.ok(rest, `${page} lacks "${text}"`);
  return (rest.split("\n\n")[0] as string).split("\n").map((line) => line.trim());
}

test("the quickstart goes on after a kill, and does not charge again", async (t) => {
  const dir = temporaryDirectory(t);
  const first = program(t, dir, "order");
  await first.line("packing");
  first.child.kill("SIGKILL");
  await first.ended;
  assert.deepEqual(first.lines, outputAfter("typescript-quickstart.md", "while it packs:"));
  const second = program(t, dir, "order");
  assert.deepEqual(await second.ended, [0, null]);
  assert.deepEqual(second.lines, outputAfter("typescript-quickstart.md", "Run it again:"));
});

test("the guide's program prints what the guide says, and its test passes", async (t) => {
  const dir = temporaryDirectory(t);
  const main = program(t, dir, "main");
  assert.deepEqual(await main.ended, [0, null]);
  assert.deepEqual(main.lines, outputAfter("typescript.md", "It prints:"));
  assert.deepEqual(await program(t, dir, "trip.test").ended, [0, null]);
  assert.deepEqual(await program(t, dir, "subscription.test").ended, [0, null]);
});

test("the guide's step worker serves a remote step, and ends at Ctrl-C", async (t) => {
  const address = `127.0.0.1:${await freePort()}`;
  const { bill } = await import(compiled("billing").href);
  const engine = await Engine.open({
    dir: ":memory:",
    workflows: [bill],
    settings: { api: address },
  });
  t.after(() => engine.close());
  const worker = program(t, temporaryDirectory(t), "worker", `http://${address}`);
  assert.equal(await worker.line("bill-7: "), "Ada owes €9.90");
  worker.child.kill("SIGINT");
  assert.deepEqual(await worker.ended, [null, "SIGINT"]);
});

test("the guide's engine serves a shared and a private pool", async () => {
  const { convert, takeWork } = await import(compiled("video").href);
  await using engine = await Engine.open({ dir: ":memory:", workflows: [convert] });
  await takeWork(engine);
  assert.equal(await engine.run(convert, "a", "film"), "/tmp/film.mp4");
});

test("the steps in threads count primes", async (t) => {
  const survey = program(t, temporaryDirectory(t), "survey");
  assert.deepEqual(await survey.ended, [0, null]);
  assert.deepEqual(survey.lines, outputAfter("typescript-threads.md", "It prints:"));
});
