/** Runs the programs of the manual, which extract-manual.js and the compiler have prepared. */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { type TestContext, test } from "node:test";
import { fileURLToPath } from "node:url";
import { Engine } from "fusee";
import { modelServer, plan } from "./ai/model-server.js";
import { FUSEE, freePort, Program, ROOT, temporaryDirectory, until, userToken } from "./support.js";

const compiled = (name: string) => new URL(`../build/manual/${name}.js`, import.meta.url);
const program = (t: TestContext, dir: string, name: string, ...parameters: string[]) =>
  new Program(t, process.execPath, [fileURLToPath(compiled(name)), ...parameters], dir);

/** Returns the indented lines that follow a text on a page. */
function outputAfter(page: string, text: string): string[] {
  const file = new URL(`docs/languages/${page}`, ROOT);
  const rest = readFileSync(file, "utf8").split(`${text}\n\n`)[1];
  assert.ok(rest, `${page} lacks "${text}"`);
  return (rest.split("\n\n")[0] as string).split("\n").map((line) => line.trim());
}

test("the quickstart goes on after a kill, and does not charge again", async (t) => {
  const page = readFileSync(new URL("docs/start/quickstart.md", ROOT), "utf8");
  const [charging, shipped] = [...page.matchAll(/prints `(.*?)`/g)].map((match) => match[1]);
  const dir = temporaryDirectory(t);
  const first = program(t, dir, "guide/quickstart");
  await first.line("charging");
  const show = ["runs", "show", "order-1", "--journal", "--dir", "data"];
  await until(() => execFileSync(FUSEE, show, { cwd: dir }).includes("sleep"));
  first.child.kill("SIGKILL");
  await first.ended;
  assert.deepEqual(first.lines, [charging]);
  const second = program(t, dir, "guide/quickstart");
  assert.deepEqual(await second.ended, [0, null]);
  assert.deepEqual(second.lines, [shipped]);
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
  process.env.API_TOKEN = userToken();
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

test("the agents of the AI SDK's page answer, and refund once after an approval", async (t) => {
  const { url, model, requests } = await modelServer(t);
  const question = plan([["weather", { city: "Oslo" }]]);
  const agent = program(t, temporaryDirectory(t), "forecast", url, "stub", question);
  assert.deepEqual(await agent.ended, [0, null]);
  assert.match(agent.lines.join(), /^the answer is \w+$/);
  assert.match(JSON.stringify(requests.at(-1)), /rain in Oslo/);

  const { supportWith, asked, decided } = await import(compiled("support").href);
  const support = supportWith(model);
  await using engine = await Engine.open({ dir: ":memory:", workflows: [support] });
  const run = await engine.start(support, "a", plan([["refund", { order: 7 }]]));
  for await (const event of run.read<{ toolCallId: string }>(asked)) {
    if (event.type !== "item") continue;
    await run.signal(decided, { toolCallId: "another", approved: false });
    await run.signal(decided, { toolCallId: event.value.toolCallId, approved: true });
  }
  assert.match(String(await run.result()), /^the answer is/);
  assert.match(JSON.stringify(requests.at(-1)), /refunded order 7 as a\/1\/\d/);
});
