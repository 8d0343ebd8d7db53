/** Workflow code, on one real host whose time skips ahead. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { after, before, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import * as fusee from "fusee";
import { type Context, query, type Run, signal, step, stream, update, workflow } from "fusee";
import { TestEngine } from "fusee/testing";
import { all, causeOf, pending, until } from "./support.js";

type Code<Output> = (ctx: Context<unknown>, input: unknown) => Promise<Output>;

const codes = new Map<string, Code<unknown>>();
/** Runs the code that a test has given for the run's ID. */
const any = workflow(
  "any",
  (ctx, input: unknown) => (codes.get(ctx.id) as Code<unknown>)(ctx, input),
  { holdOn: [SyntaxError] },
);
const builds = ["blue", "green"].map((version) =>
  workflow("build", async () => version, { version }),
);
const go = signal<unknown>("go");
const state = query<void, unknown>("state");
const tokens = stream<unknown>("tokens");
const never = (s: fusee.StepContext) => sleep(1e6, null, { signal: s.signal });

let engine: TestEngine;
before(async () => {
  engine = await TestEngine.open({
    workflows: [any, ...builds],
    queues: [{ name: "single", concurrency: 1 }],
    // Some tests check the error or the hold that follows these warnings.
    diagnostics: { "unstorable-result": "warn", "stuck-run": "warn" },
  });
});
after(() => engine.close());

function define(code: Code<unknown>): string {
  const id = `run-${codes.size}`;
  codes.set(id, code);
  return id;
}

async function start<Output>(code: Code<Output>, input?: unknown, options?: fusee.StartOptions) {
  return (await engine.start(any, define(code), input, options)) as Run<Output>;
}

const resultOf = async <Output>(code: Code<Output>, input?: unknown) =>
  (await start(code, input)).result();
const heldText = (run: Run) => until(async () => (await run.describe()).heldText);

class SoldOut extends fusee.NonRetryable {
  constructor(
    readonly left: Map<string, number>,
    options?: ErrorOptions,
  ) {
    super("sold out", options);
  }
}
fusee.registerError(SoldOut);

test("a value comes back equal through a start, a step, a signal, a query and a result", async () => {
  const value = {
    at: new Date(5),
    big: 2n ** 70n,
    none: undefined,
    $fusee: new Set([Buffer.from("a")]),
  };
  const echo = step("echo", (input: unknown) => input);
  const run = await start(async (ctx, input) => {
    ctx.onQuery(state, () => input);
    return [await ctx.step(echo, input), await ctx.waitFor(go), await ctx.step(echo, undefined)];
  }, value);
  await run.signal(go, value);
  assert.deepEqual(await run.result(), [value, value, undefined]);
  assert.deepEqual(await run.query(state), value);
});

test("a bad value is refused before a start, and fails a step without a retry", async () => {
  await assert.rejects(engine.start(any, "bad", { url: new URL("a:b") }), /input\.url: .* URL/);
  await assert.rejects(engine.get("bad").describe(), fusee.RunNotFound);
  await assert.rejects(engine.start(any, "bad", "a".repeat(5e6)), fusee.PayloadTooLarge);
  let calls = 0;
  const bad = () => ({ calls: ++calls, f() {} });
  const error = await causeOf(resultOf((ctx) => ctx.step("bad", bad, { retry: { attempts: 3 } })));
  assert.match(error.message, /result\.f: it is a function/);
  assert.equal(calls, 1);
  const large = await causeOf(resultOf((ctx) => ctx.step("large", () => "a".repeat(5e6))));
  assert.equal(large.name, "PayloadTooLarge");
});

test("a bad option throws in the workflow, and the host goes on", async () => {
  const names = await resultOf(async (ctx) => {
    const calls = [
      () => ctx.sleep(5 as never),
      () => ctx.sleep("soon"),
      () => ctx.step("a", () => 1, { readOnly: "yes" as never }),
      () => ctx.step("a", () => 1, { retry: { attempts: -1 } }),
      () => ctx.step("a", () => 1, { retry: 3 as never }),
      () => ctx.step("a", () => 1, { retries: 3 } as never),
      () => ctx.step("a", () => 1, { retry: { attempts: "3" as never } }),
      () => ctx.step("a", () => 1, { onCancel: "never" as never }),
    ];
    const outcomes = [];
    for (const call of calls)
      outcomes.push((await Promise.allSettled([(async () => call())()]))[0].status);
    return outcomes;
  });
  assert.deepEqual(names, Array(8).fill("rejected"));
});

test("attempts share a key and the recorded input, and resume from a heartbeat", async () => {
  const seen: unknown[] = [];
  const flaky = step(
    "flaky",
    (input: number[], s) => {
      seen.push([s.key, s.attempt, s.details, input.length, s.headers.tenant]);
      input.push(0);
      s.heartbeat(0);
      s.heartbeat(new Date(s.attempt));
      if (s.attempt === 1) throw new fusee.RetryAfter("1h");
    },
    { retry: { attempts: 2 } },
  );
  const run = await start(
    async (ctx) => {
      const begun = ctx.now();
      await ctx.step(flaky, [1]);
      return ctx.now().getTime() - begun.getTime();
    },
    undefined,
    { headers: { tenant: "a" } },
  );
  assert.ok((await run.result()) >= 3_600_000);
  const key = `${run.id}/1/2`;
  assert.deepEqual(seen, [
    [key, 1, undefined, 1, "a"],
    [key, 2, new Date(1), 1, "a"],
  ]);
});

test("a timeout and a missing heartbeat abort the step's signal", async () => {
  for (const [options, name] of [
    [{ timeout: "50ms" }, "StepTimeout"],
    [{ heartbeat: "50ms" }, "HeartbeatTimeout"],
  ] as const) {
    let aborted: Promise<unknown> | undefined;
    const slow = (s: fusee.StepContext) => {
      aborted = once(s.signal, "abort");
      return never(s);
    };
    assert.equal((await causeOf(resultOf((ctx) => ctx.step("slow", slow, options)))).name, name);
    assert.ok(await aborted);
  }
});

test("a limit bounds the steps that run at a time", async () => {
  let [running, most] = [0, 0];
  const work = step(
    "work",
    async () => {
      most = Math.max(most, ++running);
      await sleep(5);
      running--;
    },
    { limits: [{ name: "one", size: 1 }], readOnly: true },
  );
  await resultOf((ctx) => Promise.all([1, 2, 3].map(() => ctx.step(work))));
  assert.equal(most, 1);
  assert.equal((await engine.limits.list()).find(({ name }) => name === "one")?.granted, 3);
});

test("an error keeps its class, fields, stack and cause, in the workflow and for the caller", async () => {
  const cause = Object.assign(new Error("refused"), {
    name: "DbError",
    code: "E1",
    apiKey: "x",
    request: {},
  });
  const thrown = new SoldOut(new Map([["tea", 0]]), { cause });
  let caught: unknown;
  const reported = await causeOf(
    resultOf(async (ctx) => {
      caught = await ctx
        .step("book", () => Promise.reject(thrown), { retry: { attempts: 3 } })
        .catch((error) => error);
      throw caught;
    }),
  );
  for (const copy of [caught, reported]) {
    assert.ok(copy instanceof SoldOut && copy !== thrown && copy.cause instanceof Error);
    assert.deepEqual(
      [copy.name, copy.message, copy.stack, copy.left],
      ["SoldOut", "sold out", thrown.stack, thrown.left],
    );
    assert.deepEqual(
      [copy.cause.name, copy.cause.message, { ...copy.cause }],
      ["DbError", "refused", { code: "E1" }],
    );
  }
});

test("the last attempt's error is the cause of RetriesExhausted", async () => {
  const found = await resultOf((ctx) =>
    ctx
      .step("down", () => Promise.reject(new RangeError("no")), { retry: { attempts: 2 } })
      .catch((error) => [
        error instanceof fusee.RetriesExhausted,
        error.cause instanceof RangeError,
      ]),
  );
  assert.deepEqual(found, [true, true]);
});

test("sleeps, waits and conditions time out", async () => {
  const found = await resultOf(async (ctx) => {
    const begun = ctx.now().getTime();
    await ctx.sleep("cool-off", "1d");
    await ctx.sleep(new Date(begun + 2 * 86_400_000));
    const outcomes = [
      await ctx.waitFor(go, { timeout: "1d" }),
      await ctx.condition(() => false, { timeout: "1d" }),
    ];
    return [...outcomes, Math.round((ctx.now().getTime() - begun) / 86_400_000)];
  });
  assert.deepEqual(found, [undefined, false, 4]);
});

test("skip fires the timers on its way", async () => {
  const run = await start(async (ctx) => {
    let hours = 0;
    ctx.onQuery(state, () => hours);
    for (; ; hours++) await ctx.sleep("1h");
  });
  await engine.skip("150m");
  assert.equal(await run.query(state), 2);
  await run.terminate("enough");
  await assert.rejects(run.result(), { name: "WorkflowTerminated", message: /enough/ });
});

test("an aborted wait leaves the signal to the next one", async () => {
  const run = await start(async (ctx) => {
    const loser = new AbortController();
    await Promise.race([ctx.waitFor(go, { signal: loser.signal }), ctx.step("quick", () => 1)]);
    loser.abort();
    await ctx.step("between", () => 1);
    return ctx.waitFor(go);
  });
  await until(async () => (await run.journal()).length === 4);
  await run.signal(go, "kept");
  assert.equal(await run.result(), "kept");
});

test("the losers of ctx.race take no signal, and a cancellation reaches the racers", async () => {
  const other = signal<unknown>("other");
  const begin = signal("begin");
  const run = await start(async (ctx) => {
    const seen: unknown[] = [];
    ctx.onQuery(state, () => seen);
    const helper = async () => {
      await ctx.step("first", () => 1);
      return ctx.waitFor(go);
    };
    seen.push(await ctx.race(() => [helper(), ctx.sleep("1h").then(() => "idle")]));
    await ctx.waitFor(begin); // Both signals are buffered after this.
    for (;;) seen.push(await ctx.race(() => [ctx.waitFor(go), ctx.waitFor(other)]));
  });
  await pending(run, "go");
  await engine.skip("1h");
  await run.signal(other, 1);
  await run.signal(go, 2);
  await run.signal(go, 3);
  await run.signal(begin);
  await until(async () => ((await run.query(state)) as unknown[]).length === 4);
  await run.cancel();
  await assert.rejects(run.result(), fusee.WorkflowCancelled);
  assert.deepEqual(await run.query(state), ["idle", 1, 2, 3]);
});

test("the error of a query, a validator or an update is the cause of the caller's", async () => {
  const thrown = new SoldOut(new Map([["tea", 0]]), { cause: new RangeError("empty") });
  const fail = () => {
    throw thrown;
  };
  const [refused, failing] = [update<void, void>("refused"), update<void, void>("failing")];
  const run = await start((ctx) => {
    ctx.onQuery(state, fail);
    ctx.onUpdate(refused, { validate: fail, handle() {} });
    ctx.onUpdate(failing, { handle: fail });
    return ctx.waitFor(go);
  });
  for (const [call, name] of [
    [() => run.query(state), "QueryFailed"],
    [() => run.update(refused), "UpdateRejected"],
    [() => run.update(failing, undefined, { updateId: "u" }), "UpdateFailed"],
    [() => run.getUpdate(failing, "u").result(), "UpdateFailed"],
  ] as const) {
    const { cause, ...error } = (await call().catch(({ name, message, cause }) => ({
      name,
      message,
      cause,
    }))) as Error;
    assert.equal(error.name, name);
    assert.doesNotMatch(error.message, /StepFailed/);
    assert.ok(cause instanceof SoldOut && cause.cause instanceof RangeError, name);
    assert.deepEqual([cause.stack, cause.left], [thrown.stack, thrown.left]);
  }
  await run.terminate();
});

test("a huge value or an unreadable error fails only its operation", async () => {
  const huge = Buffer.alloc(70e6);
  const unreadable = Object.defineProperty(new Error(), "message", { get: () => assert.fail() });
  const echo = step("echo", (input: unknown) => input);
  const grow = update<void, unknown>("grow");
  const run = await start(async (ctx) => {
    ctx.onQuery(state, () => huge);
    ctx.onUpdate(grow, { handle: () => huge });
    const calls = [
      async () => ctx.step(echo, huge),
      () => ctx.step("result", () => huge),
      () => ctx.step("error", () => Promise.reject(new RangeError("a".repeat(70e6)))),
    ];
    const names = await Promise.all(calls.map((call) => call().catch((error) => error.name)));
    await ctx.waitFor(go);
    assert.deepEqual(names, ["PayloadTooLarge", "PayloadTooLarge", "RangeError"]);
    throw unreadable;
  });
  await assert.rejects(run.query(state), { name: "QueryFailed", message: /4 MiB/ });
  await assert.rejects(run.update(grow), { name: "UpdateFailed", message: /4 MiB/ });
  await run.signal(go, 1);
  assert.match((await causeOf(run.result())).message, /cannot be read/);
});

test("a child gets the version of its definition, and the tree and the counts show it", async () => {
  const run = await start((ctx) => Promise.all(builds.map((one) => ctx.child(one, one.version))));
  assert.deepEqual(await run.result(), ["blue", "green"]);
  const { branches } = await run.tree();
  assert.deepEqual(
    branches.map(({ depth, run }) => [depth, run?.version]),
    [
      [0, "1"],
      [1, "blue"],
      [1, "green"],
    ],
  );
  const groups = await engine.countGroups("workflow = 'build' GROUP BY status");
  assert.deepEqual(groups, new Map([["completed", 2]]));
});

test("handlers take signals and updates, and a validator rejects without a trace", async () => {
  const add = update<number, number>("add");
  const run = await start(async (ctx) => {
    let [total, isDone] = [0, false];
    ctx.onSignal(go, () => {
      isDone = true;
    });
    ctx.onUpdate(add, {
      validate(amount) {
        if (amount < 0) throw new RangeError("negative");
      },
      async handle(amount) {
        if (amount === 0) throw new Error("zero");
        total += await ctx.step("price", () => amount);
        return total;
      },
    });
    await ctx.condition(() => isDone);
    return total;
  });
  assert.equal(await run.update(add, 2, { updateId: "once" }), 2);
  assert.equal(await run.update(add, 2, { updateId: "once" }), 2);
  const { length } = await run.journal();
  await assert.rejects(run.update(add, -1), { name: "UpdateRejected", message: /negative/ });
  assert.equal((await run.journal()).length, length);
  await assert.rejects(run.update(add, 0), { name: "UpdateFailed", message: /zero/ });
  await assert.rejects(run.query(state), fusee.UnknownHandler);
  assert.equal((await engine.updateWithStart(any, run.id, undefined, add, 3)).result, 5);
  assert.equal((await engine.signalWithStart(any, run.id, undefined, go, 1)).started, false);
  assert.equal(await run.result(), 5);
});

test("conditions wake one at a time, so that they can guard a lock", async () => {
  const order = await resultOf(async (ctx) => {
    const events: string[] = [];
    let isFree = false;
    const tasks = ["a", "b"].map(async (name) => {
      await ctx.condition(() => isFree, { timeout: "1h" });
      isFree = false;
      events.push(name);
      events.push(await ctx.step("work", () => name));
      isFree = true;
    });
    isFree = true;
    await Promise.all(tasks);
    return events.join("");
  });
  assert.equal(order, "aabb");
});

test("a query handler cannot change the run", async () => {
  const run = await start(async (ctx) => ctx.onQuery(state, () => ctx.uuid()));
  await assert.rejects(run.query(state), { name: "QueryFailed", message: /must not change/ });
});

test("a cancellation rejects once, waits for a shield, and lets the code clean up", async () => {
  const events: unknown[] = [];
  const release = signal("release");
  const run = await start(async (ctx) => {
    ctx.onSignal(go, () => ctx.sleep("in-handler", "1000d"));
    const stopped = ctx.step("long", never, { onCancel: "try" });
    try {
      await ctx.shield(async () => {
        await ctx.step("first", () => 1);
        await ctx.waitFor(release);
        await ctx.step("second", () => events.push("shielded"));
      });
    } finally {
      const name = await stopped.catch((error) => error.name);
      const { aborted } = ctx.signal;
      await ctx.step("undo", () => events.push(name, aborted));
    }
  });
  await run.signal(go, 1);
  await pending(run, "release");
  await run.cancel("no longer needed");
  await run.signal(release);
  await assert.rejects(run.result(), fusee.WorkflowCancelled);
  assert.deepEqual(events, ["shielded", "CancelledError", true]);
});

test("a cancelled run waits for the cleanup of each branch, but not for a timer", async () => {
  const undone: string[] = [];
  const run = await start(async (ctx) => {
    ctx.onQuery(state, () => "answered");
    const branch = async (cleanup: string[]) => {
      try {
        await ctx.waitFor(go);
      } finally {
        for (const name of cleanup) {
          const undo = ctx.step(name, () => undone.push(name));
          await Promise.race([undo, ctx.sleep("1000d").then(() => undone.push("timer"))]);
        }
      }
    };
    await Promise.all([branch([]), branch(["refund", "release", "notify"])]);
  });
  await pending(run, "go");
  await run.cancel();
  await assert.rejects(run.result(), fusee.WorkflowCancelled);
  assert.deepEqual(undone, ["refund", "release", "notify"]);
  assert.equal(await run.query(state), "answered");
});

test("a parent signals, awaits and cancels its children, and signals another run", async () => {
  const waiter = () => define((ctx) => ctx.waitFor(go));
  const [first, second, other] = [waiter(), waiter(), waiter()];
  const failing = define(() => Promise.reject(new SoldOut(new Map())));
  await engine.start(any, other);
  const found = await resultOf(async (ctx) => {
    const [child, cancelled] = [
      ctx.child(any, first),
      ctx.child(any, second, 1, { closePolicy: "abandon" }),
    ];
    await cancelled.started();
    cancelled.cancel();
    await child.signal(go, "hello");
    await ctx.external(other).signal(go, "outside");
    const failure = await ctx
      .child(any, failing)
      .catch((error) => [error.name, error.cause instanceof SoldOut]);
    return [await child, await cancelled.catch((error) => error.name), failure];
  });
  assert.deepEqual(found, ["hello", "CancelledError", ["WorkflowFailed", true]]);
  assert.equal(await engine.get(other).result(), "outside");
  await assert.rejects(engine.get(second).result(), fusee.WorkflowCancelled);
});

test("a token completes or fails its operation", async () => {
  const handedOut: string[] = [];
  const run = await start((ctx) => {
    const ask = () => ctx.awaitCompletion("ask", ({ token }) => handedOut.push(token));
    return ask().then(async (value) => [value, await ask().catch((error) => error.name)]);
  });
  await engine.heartbeat(await until(() => handedOut[0]), { done: 1 });
  await engine.complete(await until(() => handedOut[0]), new Date(7));
  await engine.fail(await until(() => handedOut[1]), "declined");
  assert.deepEqual(await run.result(), [new Date(7), "CompletionFailed"]);
});

test("a run continues as new only if it returns the call's result", async () => {
  const count: Code<unknown> = async (ctx, left) =>
    left ? ctx.continueAsNew(Number(left) - 1) : ctx.ordinal;
  assert.equal(await resultOf(count, 2), 3);
  const error = await causeOf(resultOf(async (ctx) => void ctx.continueAsNew(1)));
  assert.match(error.message, /return ctx.continueAsNew/);
});

test("a stream has the items of steps and of workflow code, and marks a restart", async () => {
  const run = await start(async (ctx) => {
    ctx.write(tokens, new Date(1));
    await ctx.step(
      "answer",
      async ({ attempt, write }) => {
        if (attempt === 1) throw await write(tokens, "lost");
        for (let item = 0; item < 300; item++) await write(tokens, item);
      },
      { retry: { attempts: 2, initial: "1ms" } },
    );
  });
  const events = await all(run.read(tokens));
  const values = events.map((event) => (event.type === "item" ? event.value : event.type));
  assert.deepEqual(values, [new Date(1), "lost", "restart", ...Array(300).keys()]);
  assert.equal((await all(run.read(tokens, { after: events.at(-2)?.offset }))).length, 1);
  assert.equal(await run.latest(tokens), 299);
});

test("the restarts of a reset name the void items of steps and of workflow code", async () => {
  let age = "old";
  const run = await start(async (ctx) => {
    for (const name of ["a", "b", "c"]) {
      ctx.write(tokens, name);
      await ctx.step(name, ({ write }) => write(tokens, age));
    }
  });
  await run.result();
  age = "new";
  await run.reset({ to: 2, repeatEffects: true });
  const events = await all(run.read(tokens));
  const restarts = events.filter((event) => event.type === "restart");
  const kept = events.flatMap((event) =>
    event.type === "item" && !restarts.some((one) => fusee.voids(one, event)) ? [event.value] : [],
  );
  assert.deepEqual(kept, ["a", "old", "b", "new", "c", "new"]);
});

test("a reader gets a restart for a stream that only workflow code writes", async () => {
  const run = await start(async (ctx) => {
    ctx.write(tokens, "a");
    await ctx.step("silent", () => 1);
  });
  await run.result();
  await run.reset({ to: 1, repeatEffects: true });
  const types = async (restarts: true | "all") =>
    (await all(run.read(tokens, { restarts }))).map((event) => event.type);
  assert.deepEqual(await types("all"), ["item", "restart", "item"]);
  assert.deepEqual(await types(true), ["item", "restart", "item"]);
});

test("runs are found by their search attributes, and describe themselves", async () => {
  const run = await start(
    async (ctx) => {
      ctx.setSearch({ Total: 120, Due: new Date(0), Gone: null });
      ctx.setStatus("waiting for Ada");
      await ctx.waitFor(go);
    },
    undefined,
    { search: { Shop_name: "tea", Gone: true }, memo: { first_seen: new Date(1) } },
  );
  const listed = await until(
    async () => (await all(engine.list("Total > 100 AND Shop_name = 'tea'")))[0],
  );
  assert.deepEqual(
    [listed.id, Object.keys(listed.attributes).sort()],
    [run.id, ["Due", "Shop_name", "Total"]],
  );
  assert.equal(await engine.count("Total = 120"), 1);
  const { statusText, memo } = await run.describe();
  assert.deepEqual([statusText, memo], ["waiting for Ada", { first_seen: new Date(1) }]);
  await assert.rejects(engine.count("Total >"), fusee.BadQuery);
});

test("starts follow their policies and queues, and a caller can stop waiting", async () => {
  const options = { queue: "single", requestId: "click" };
  const first = await start((ctx) => ctx.waitFor(go), 1, options);
  const second = await start(async () => "second", 1, options);
  assert.equal((await second.describe()).state, "queued");
  assert.deepEqual(
    (await engine.queues.list()).map(({ name, waiting }) => [name, waiting]),
    [["single", 1]],
  );
  await assert.rejects(engine.start(any, first.id), fusee.AlreadyRunning);
  assert.equal((await engine.start(any, first.id, 1, options)).ordinal, 1);
  await assert.rejects(first.latest(tokens, { signal: AbortSignal.timeout(20) }), {
    name: "TimeoutError",
  });
  await assert.rejects(all(first.read(tokens, { signal: AbortSignal.timeout(20) })), {
    name: "TimeoutError",
  });
  await engine.queues.set("single", { concurrency: 2 });
  assert.equal(await second.result(), "second");
  await assert.rejects(engine.start(any, second.id), fusee.AlreadyFinished);
  await second.delete();
  await assert.rejects(second.describe(), fusee.RunNotFound);
});

test("an operator pauses, retries and resets a run", async () => {
  let calls = 0;
  const run = await start(async (ctx) => {
    await ctx.waitFor(go);
    return ctx.step("second time", () =>
      ++calls === 1 ? Promise.reject(new Error("down")) : calls,
    );
  });
  await run.pause();
  await run.signal(go, 1);
  assert.equal((await run.describe()).state, "paused");
  await run.resume();
  await causeOf(run.result());
  assert.equal(await (await run.retry()).result(), 2);
  const { ordinal } = await engine.get(run.id).reset({ to: 2, repeatEffects: true });
  assert.equal(await engine.get(run.id, ordinal).result(), 3);
});

test("a schedule starts runs with its input", async () => {
  await engine.schedules.put("nightly", { cron: "0 2 * * *", tz: "UTC" }, any, 7, {
    paused: true,
    jitter: "1s",
  });
  const { isPaused, input } = await engine.schedules.describe("nightly");
  assert.deepEqual([isPaused, JSON.parse(input)], [true, { input: 7 }]);
  const times = await engine.schedules.next("nightly", 2);
  assert.deepEqual(
    times.map((time) => time.getUTCHours()),
    [2, 2],
  );
  assert.match(String(await engine.schedules.trigger("nightly")), /nightly/);
  await engine.schedules.delete("nightly");
  assert.deepEqual(await engine.schedules.list(), []);
});

test("code that awaits something else than ctx is held, with its line", async () => {
  const strays: Code<unknown>[] = [
    async (ctx) => {
      await sleep(1);
      await ctx.step("late", () => 1);
    },
    (ctx) => ctx.step("outer", () => ctx.uuid()),
  ];
  for (const code of strays)
    assert.match(await heldText(await start(code)), /workflows\.test\.js:\d+/);
  assert.match(await heldText(await start(() => sleep(1))), /the end of the workflow any/);
});

test("an error of holdOn holds the run", async () => {
  assert.match(await heldText(await start(async () => JSON.parse("{"))), /in JSON/);
});
