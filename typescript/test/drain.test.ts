/** A step that a shutdown makes fail runs again, as it would after a crash. */

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { test } from "node:test";
import { promisify } from "node:util";
import { Engine, NonRetryable, StepWorker, step, workflow } from "fusee";
import { freePort, temporaryDirectory, until } from "./support.js";

test("a refused call and a signalled child process are not recorded", async (t) => {
  let [isFirst, isCalling, hasDied] = [true, false, false];
  const call = async () => {
    for (isCalling = true; isFirst;) {
      await engine.count().catch((cause) => Promise.reject(new Error("no count", { cause })));
    }
    return "counted";
  };
  const convert = async () => {
    await until(() => isCalling);
    await promisify(execFile)("sh", ["-c", isFirst ? "kill $$" : "true"]).finally(() => {
      hasDied = true;
    });
    return "converted";
  };
  const job = workflow("job", (ctx) =>
    Promise.all([ctx.step("call", call), ctx.step("convert", convert)]),
  );
  const options = { dir: temporaryDirectory(t), workflows: [job] };
  let engine: Engine = await Engine.open(options);
  t.after(() => engine.close());
  await engine.start(job, "a");
  await until(() => hasDied);
  await engine.close();

  isFirst = false;
  engine = await Engine.open(options);
  assert.deepEqual(await engine.get("a").result(), ["counted", "converted"]);

  const { mock } = t.mock.method(console, "error", () => {});
  process.kill(engine.hostPid, "SIGKILL");
  assert.match(await until(() => mock.calls[0]?.arguments[0]), /no run goes on.*SIGKILL/);
});

for (const pool of [undefined, "pool"]) {
  test(`an error during the close of ${pool ? "a step worker" : "an engine"} counts only if it is final`, async (t) => {
    let [begun, isClosing, isRestarted] = [0, false, false];
    const work = async (isFinal: boolean) => {
      if (isRestarted) return "ran again";
      begun += 1;
      await until(() => isClosing);
      throw isFinal ? new NonRetryable("declined") : new Error("the pool is closed");
    };
    const query = step("query", work, { pool });
    const job = workflow("job", (ctx) =>
      ctx.map([false, true], (isFinal) => ctx.step(query, isFinal).catch(({ message }) => message)),
    );
    const api = `127.0.0.1:${await freePort()}`;
    const options = { dir: temporaryDirectory(t), workflows: [job], settings: { api } };
    const startWorker = () =>
      StepWorker.start({ url: `http://${api}`, pool: "pool", steps: [query] });
    let [engine, worker] = [await Engine.open(options), startWorker()];
    t.after(() => worker.close().then(() => engine.close()));
    await engine.start(job, "a");
    await until(() => begun === 2);
    const closed = (pool ? worker : engine).close();
    isClosing = true;
    await closed;

    isRestarted = true;
    if (pool) worker = startWorker();
    else engine = await Engine.open(options);
    assert.deepEqual(await engine.get("a").result(), ["ran again", "declined"]);
  });
}
