/** Steps in worker threads, under an engine and under a step worker. */

import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import {
  ConfigError,
  Engine,
  type StepOptions,
  StepWorker,
  step,
  WorkflowCancelled,
  workflow,
} from "fusee";
import { all, causeOf, freePort, pending, temporaryDirectory, until } from "./support.js";
import { type Action, act, Declined, echo, rows } from "./thread-steps.js";

const acting = workflow("acting", (ctx, [action, options]: [Action, StepOptions?]) =>
  ctx.step(act, action, options),
);
const echoing = workflow("echoing", (ctx, input: unknown) => ctx.step(echo, input as never));
const hidden = step("hidden", () => 1, { thread: new URL("thread-steps.js", import.meta.url) });
const missing = step("missing", () => 1, { thread: "/nowhere/steps.js" });
const mistaken = workflow("mistaken", (ctx, isHidden: boolean) =>
  ctx.step(isHidden ? hidden : missing),
);
const workflows = [acting, echoing, mistaken];
/** Only `RetryAfter` lets a step with this policy end in time. */
const SLOW_RETRY = { attempts: 2, initial: "1h", max: "1h" };

function reports(t: TestContext): string[] {
  const texts: string[] = [];
  const channel = new BroadcastChannel("steps");
  channel.onmessage = (event) => texts.push((event as { data: string }).data);
  t.after(() => channel.close());
  return texts;
}

test("steps in threads", async (t) => {
  const api = `127.0.0.1:${await freePort()}`;
  const engine = await Engine.open({
    dir: ":memory:",
    workflows,
    threads: 1,
    settings: { api },
    diagnostics: { "unstorable-result": "warn" },
  });
  const worker = StepWorker.start({ url: `http://${api}`, pool: "cpu", steps: [act], threads: 1 });
  t.after(() => worker.close().then(() => engine.close()));
  await engine.serve({ pools: ["served"], steps: [act], slots: 10 });
  let count = 0;

  for (const [where, place] of [
    ["an engine", {}],
    ["a step worker", { pool: "cpu" }],
    ["an engine that serves", { pool: "served" }],
  ] as const) {
    const start = (action: Action, options?: StepOptions) =>
      engine.start(acting, `run-${count++}`, [action, { ...place, ...options }]);
    const run = async (action: Action, options?: StepOptions) =>
      (await start(action, options)).result();

    await t.test(`${where} has no more threads than it may`, async () => {
      const ids = new Set(await Promise.all([1, 2, 3, 4].map(() => run("thread"))));
      assert.deepEqual([ids.size, ids.has(0)], [1, false]);
    });

    await t.test(
      `${where} does not count an attempt that an earlier step's error ends`,
      async () => {
        await run("leaveTimer");
        assert.equal(await run("meetTimer"), 1);
      },
    );

    await t.test(`${where} gets errors with their class and their meaning`, async () => {
      const options = { retry: SLOW_RETRY };
      const declined = await causeOf(run("declined", options));
      assert.ok(declined instanceof Declined);
      assert.deepEqual(declined.card, { expires: new Date(5) });
      assert.match(declined.stack as string, /thread-steps\.js/);
      assert.equal((await causeOf(run("unregistered", options))).name, "Unregistered");
      assert.equal((await causeOf(run("unstorable", options))).name, "EncodeError");
      assert.equal(await run("later", options), 2);
    });

    await t.test(`${where} gets items in order, and the last details`, async () => {
      const counting = await start("count", { retry: SLOW_RETRY });
      assert.equal(await counting.result(), 500);
      const events = await all(counting.read(rows, { restarts: "all" }));
      assert.deepEqual(
        events.flatMap((event) => (event.type === "item" ? [event.value] : [])),
        Array.from({ length: 500 }, (_, index) => index + 1),
      );
      assert.match((await causeOf(run("badStream"))).message, /stream/);
    });

    await t.test(
      `${where} stops a function that computes or waits, and keeps its thread`,
      async () => {
        for (const action of ["obey", "listen"] as const) {
          const running = await start(action);
          let id: unknown;
          for await (const event of running.read(rows)) {
            id = event.type === "item" && event.value;
            await running.cancel();
          }
          await assert.rejects(running.result(), WorkflowCancelled);
          assert.equal(await run("thread"), id);
        }
      },
    );

    await t.test(`${where} terminates a function that ignores its timeout`, async () => {
      const id = await run("thread");
      assert.equal((await causeOf(run("hang", { timeout: "2s" }))).name, "StepTimeout");
      assert.notEqual(await run("thread"), id);
    });

    await t.test(`${where} fails only the attempt of a thread that dies`, async () => {
      const [exited, crashed] = await Promise.all([causeOf(run("exit")), causeOf(run("crash"))]);
      assert.equal(exited.message, "the thread of step act has exited with code 7");
      assert.match(crashed.message, /has died of SyntaxError/);
      const retry = { attempts: 2, initial: "1ms" };
      assert.deepEqual(await run("resume", { retry }), { at: new Date(7) });
    });
  }

  await t.test("values keep their types, and the schema runs in the thread", async () => {
    const input = { host: "http://shop.test/", big: 1n << 70n, bytes: Buffer.from("a") };
    assert.deepEqual(await engine.run(echoing, "echo", input), [
      "shop.test",
      input.big,
      input.bytes,
    ]);
    assert.equal((await causeOf(engine.run(echoing, "mismatch", {}))).name, "PayloadMismatch");
  });

  await t.test("mistakes say what to do", async () => {
    const messageOf = async (result: Promise<unknown>) => (await causeOf(result)).message;
    assert.match(await messageOf(engine.run(mistaken, "hidden", true)), /must export one step/);
    assert.match(await messageOf(engine.run(mistaken, "missing", false)), /cannot load/);
    assert.match(
      await messageOf(engine.run(acting, "open", ["open"])),
      /does not start the program/,
    );
    assert.throws(() => step("a", () => {}, { thread: true as never }), /import\.meta\.url/);
    await assert.rejects(Engine.open({ dir: ":memory:", threads: 1.5 }), ConfigError);
  });
});

test("a close reaches a function that computes, and gives a waiting attempt back", async (t) => {
  const [dir, seen] = [temporaryDirectory(t), reports(t)];
  const first = await Engine.open({ dir, workflows, threads: 1 });
  t.after(() => first.close());
  await first.start(acting, "running", ["untilClosing"]);
  await until(() => seen.includes("began"));
  await pending(await first.start(acting, "waiting", ["thread"]), "act");
  await first.close();

  const second = await Engine.open({ dir, workflows, threads: 0 });
  t.after(() => second.close());
  assert.equal(await second.get("running").result(), "saved");
  assert.equal(await second.get("waiting").result(), 0);
});

test("an error that a step throws after its end is reported", async (t) => {
  const { mock } = t.mock.method(console, "warn", () => {});
  const engine = await Engine.open({ dir: ":memory:", workflows, threads: 1 });
  t.after(() => engine.close());
  await engine.run(acting, "a", ["litter"]);
  assert.match(
    await until(() => mock.calls[0]?.arguments[0]),
    /SyntaxError.*\[step-thread-died\]/s,
  );
});

test("a function does not begin if its thread is ready only after the engine's right to act", async (t) => {
  const { Attempt, Expired }: typeof import("../dist/steps/attempt.js") =
    await internal("steps/attempt.js");
  const { callStep, ThreadPool }: typeof import("../dist/steps/threads/pool.js") =
    await internal("steps/threads/pool.js");
  const [pool, seen] = [new ThreadPool(1), reports(t)];
  t.after(() => pool.close());
  const run = (key: string, left: number) => {
    const call = { key, attempt: 1, until: process.uptime() * 1000 + left };
    const attempt = new Attempt(call, { heartbeat() {}, async write() {} }, pool);
    return attempt.run((s) => callStep(act, "report", s));
  };
  const [late] = await Promise.all([run("late", 1), run("in time", 600_000)]);
  assert.ok("thrown" in late && late.thrown instanceof Expired);
  await until(() => seen.length);
  assert.deepEqual(seen, ["in time"]);
});

function internal(file: string) {
  return import(new URL(file, import.meta.resolve("fusee")).href);
}
