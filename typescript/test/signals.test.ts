/** Ctrl-C and SIGTERM beside the listeners of an application and of its libraries. */

import assert from "node:assert/strict";
import { cpSync } from "node:fs";
import { type TestContext, test } from "node:test";
import { Program, temporaryDirectory } from "./support.js";

const urlOf = (name: string) => JSON.stringify(import.meta.resolve(name));

/** Runs a program whose step waits for the drain, signals it, and returns its end and its output. */
async function signalled(
  t: TestContext,
  before: string,
  after = "",
  name: NodeJS.Signals = "SIGTERM",
) {
  const script = `
    import { setTimeout as sleep } from "node:timers/promises";
    import { onExit } from ${urlOf("signal-exit")};
    async function open(url) {
      const { Engine, workflow } = await import(url);
      const began = {};
      const job = workflow("job", (ctx) => ctx.step("wait", async (s) => {
        began.resolve();
        while (!s.closing) await sleep(5);
        console.log("drained");
      }));
      const engine = await Engine.open({ dir: ":memory:", workflows: [job] });
      await new Promise((resolve) => { began.resolve = resolve; engine.start(job, "a"); });
      return engine;
    }
    ${before}
    const engine = await open(${urlOf("fusee")});
    ${after}
    console.log("ready");`;
  const program = new Program(t, process.execPath, ["--input-type=module", "-e", script]);
  await program.line("ready");
  program.child.kill(name);
  return [...(await program.ended), ...program.lines.slice(1)];
}

const HOOK = `onExit(() => console.log("hook"));`;
const CLEANUP = `async () => {
  console.log("runs", await engine.count());
  await engine.close();
  await sleep(20);
  console.log("cleaned");
}`;

test("the hooks of signal-exit run after the drain", async (t) => {
  assert.deepEqual(await signalled(t, HOOK), [null, "SIGTERM", "drained", "hook"]);
  assert.deepEqual(await signalled(t, "", HOOK, "SIGINT"), [null, "SIGINT", "drained", "hook"]);
});

test("an application's listener has an open engine, and its cleanup follows the close", async (t) => {
  const seen = [0, null, "runs 1", "drained", "cleaned"];
  assert.deepEqual(await signalled(t, `process.on("SIGTERM", ${CLEANUP});`), seen);
  assert.deepEqual(
    await signalled(t, HOOK, `process.prependOnceListener("SIGTERM", ${CLEANUP});`),
    [...seen, "hook"],
  );
});

test("a library that sends the signal again if it listens alone starts the drain", async (t) => {
  const library = `process.on("SIGTERM", function alone() {
    if (process.listenerCount("SIGTERM") > 1) return;
    process.off("SIGTERM", alone);
    process.kill(process.pid, "SIGTERM");
  });`;
  assert.deepEqual(await signalled(t, "", library), [null, "SIGTERM", "drained"]);
});

test("one signal drains the engines of two copies of the package", async (t) => {
  const dir = temporaryDirectory(t);
  for (const name of ["dist", "package.json"]) {
    cpSync(new URL(`../../${name}`, import.meta.url), `${dir}/${name}`, { recursive: true });
  }
  const second = `await open(${JSON.stringify(`${dir}/dist/index.js`)});`;
  assert.deepEqual(await signalled(t, second), [null, "SIGTERM", "drained", "drained"]);
});
