/** Server mode. This test has its own file, because it mostly waits for a run to be parked. */

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { Engine, EngineError, query, signal, workflow } from "fusee";
import { Money } from "./money.js";
import { FUSEE, Program, temporaryDirectory, until } from "./support.js";

test("a worker and a client share a server with encryption, and a parked run leaves Node", async (t) => {
  const dir = temporaryDirectory(t);
  const key = join(dir, "key");
  writeFileSync(key, "ab".repeat(32), { mode: 0o600 });
  const go = signal<Date>("go");
  const broken = query<void, unknown>("broken");
  const loads: WeakRef<object>[] = [];
  const waiter = workflow("waiter", async (ctx) => {
    const state = {
      key: await ctx.step("first", (s) => s.key),
      paid: await ctx.step("pay", () => new Money(5n)),
    };
    loads.push(new WeakRef(state));
    ctx.onQuery(broken, () => JSON.parse("{"));
    return [await ctx.waitFor(go), state.key, String(state.paid.plus(state.paid))];
  });
  const validate = () => ({ issues: [{ message: "refused" }] });
  const strict = workflow("strict", async () => {}, { schema: { "~standard": { validate } } });
  new Program(t, FUSEE, ["server", "--dir", join(dir, "data")]);
  const options = {
    dir: `fusee+unix://${dir}/data/server.sock`,
    settings: { wait: "ready", encryption_key_file: key },
  };
  const [worker, client] = await Promise.all([
    Engine.open({ ...options, workflows: [waiter, strict] }),
    Engine.open(options),
  ]);
  try {
    const run = await client.start(waiter, "a");
    setFlagsFromString("--expose-gc");
    const collectGarbage = runInNewContext("gc");
    await until(async () => {
      await sleep(200);
      collectGarbage();
      return loads.length > 0 && loads[0]?.deref() === undefined;
    });
    await run.signal(go, new Date(1));
    assert.deepEqual(await run.result(), [new Date(1), "a/1/1", "10"]);
    assert.equal(loads.length, 2);
    await assert.rejects(run.query(broken), ({ cause }) => cause instanceof SyntaxError);
    await assert.rejects(client.start({ ...strict, schema: undefined }, "b"), {
      name: "PayloadMismatch",
      message: /input: refused/,
    });
    await assert.rejects(
      client.queues.pause("missing"),
      (error) => error instanceof EngineError && error.name === "UnknownQueue",
    );
  } finally {
    await Promise.all([worker.close(), client.close()]);
  }
});
