/** Runs share a process with each other and the application, but no rejections and no context. */

import assert from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import { execFile } from "node:child_process";
import { cpSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import { pathToFileURL } from "node:url";
import { promisify } from "node:util";
import { type Context, query, signal, step, WorkflowCancelled } from "fusee";
import { causeOf, pending, temporaryDirectory } from "./support.js";
import { logged, logOf, workbench } from "./workbench.js";

const [tenant, request] = [new AsyncLocalStorage<string>(), new AsyncLocalStorage<string>()];
const { start, lenient } = workbench({ any: {} }, { open: (call) => request.run("opener", call) });
const [go, state] = [signal("go"), query<void, unknown>("state")];
const throwLater = async (message: string, first?: Promise<unknown>) => {
  await first;
  throw new RangeError(message);
};

// The test runner listens for these events, and would fail a test for each.
test("a rejection of workflow code is logged, and reaches no listener", async () => {
  const run = await lenient.start("any", async (ctx) => {
    ctx.onQuery(state, () => void throwLater("in a query"));
    void throwLater("in a turn");
    void throwLater("between turns", nextTurn());
    const mail = (async () => void (await ctx.step("mail", () => throwLater("in a step"))))();
    const controller = new AbortController();
    controller.signal.addEventListener("abort", () => JSON.parse("{"));
    controller.abort();
    await ctx.waitFor(go);
    return mail.catch(({ message }) => message);
  });
  await run.query(state);
  for (const text of ["in a turn", "between turns", "in a step", "in a query", "SyntaxError"]) {
    await logged(run, new RegExp(`unhandled rejection.*${text}.*unawaited-failure`, "s"));
  }
  await run.signal(go);
  assert.equal(await run.result(), "in a step");
});

test("a cancellation that nothing awaits is not logged, unlike a second wait", async () => {
  const run = await start("any", async (ctx) => {
    void (async () => void (await ctx.sleep("1d")))();
    await Promise.any([ctx.waitFor(go), ctx.step("quick", () => 1)]);
    try {
      await Promise.all([ctx.waitFor(go), ctx.waitFor(signal("end"))]);
    } finally {
      await ctx.shield(() => ctx.sleep("1ms"));
      ctx.log.info("ended");
    }
  });
  await pending(run, "end");
  await run.cancel();
  await assert.rejects(run.result(), WorkflowCancelled);
  await logged(run, /ended/);
  assert.equal(logOf(run).length, 2);
  assert.match(String(logOf(run)[0]), /an earlier waitFor of signal go.*\[second-wait\]/);
});

test("two copies, loaded in a request, leave the application its own rejections", async (t) => {
  const copy = temporaryDirectory(t);
  const entry = import.meta.resolve("fusee");
  cpSync(new URL(".", entry), join(copy, "dist"), { recursive: true });
  cpSync(new URL("../package.json", entry), join(copy, "package.json"));
  const entries = [entry, pathToFileURL(join(copy, "dist", "index.js")).href];
  const script = `
    import { AsyncLocalStorage } from "node:async_hooks";
    const request = new AsyncLocalStorage();
    const copies = await request.run("loader", () =>
      Promise.all(${JSON.stringify(entries)}.map((one) => import(one))));
    await Promise.all(copies.map(async ({ Engine, workflow }) => {
      const order = workflow("order", async (ctx) => {
        Promise.reject(new Error("of the workflow"));
        return ctx.step("read", () => request.getStore() ?? "nobody");
      });
      const engine = await Engine.open({ dir: ":memory:", workflows: [order], strict: false });
      console.log(await engine.run(order, "a"));
      await engine.close();
    }));
    process.on("uncaughtException", ({ message }) => console.log(message));
    Promise.reject(new Error("of the application"));`;
  const { stdout, stderr } = await promisify(execFile)(
    process.execPath,
    ["--unhandled-rejections=strict", "--input-type=module", "-e", script],
    { signal: t.signal },
  );
  assert.equal(stdout, "nobody\nnobody\nof the application\n");
  assert.equal(stderr.match(/Error: of the workflow/g)?.length, 2);
});

test("async context flows from a call on ctx to its function", async () => {
  const read = () => [tenant.getStore() ?? null, request.getStore() ?? null];
  const defined = step("read", async () => nextTurn().then(read));
  const run = await request.run("caller", () =>
    start("any", async (ctx) => {
      const seen = [read()];
      await tenant.run("acme", async () => {
        ctx.onQuery(state, read);
        ctx.onSignal(go, async () => seen.push(await ctx.step(defined)));
        seen.push(await ctx.step("read", read), await ctx.shield(() => ctx.step(defined)));
        await ctx.waitFor(signal("end"));
        await ctx.condition(() => seen.length === 4 && tenant.getStore() === "acme");
      });
      return [...seen, await ctx.step(defined)];
    }),
  );
  await pending(run, "end");
  assert.deepEqual(await run.query(state), ["acme", null]);
  await run.signal(go);
  await run.signal(signal("end"));
  const [none, acme] = [
    [null, null],
    ["acme", null],
  ];
  assert.deepEqual(await run.result(), [none, acme, acme, acme, none]);
});

test("what a run or an attempt enters stays there", async () => {
  const enter = (name: string) => {
    const before = tenant.getStore() ?? "nobody";
    tenant.enterWith(name);
    return before;
  };
  const code = async (ctx: Context<unknown>) => {
    const seen = [enter(ctx.id)];
    const twice = (s: { attempt: number }) => {
      const before = enter("attempt");
      if (s.attempt === 1) throw new Error("again");
      return before;
    };
    seen.push(await ctx.step("twice", twice, { retry: { attempts: 2, initial: "1ms" } }));
    return [...seen, await ctx.step("once", () => enter("attempt"))];
  };
  for (const run of await Promise.all([1, 2, 3, 4].map(() => start("any", code)))) {
    assert.deepEqual(await run.result(), ["nobody", run.id, run.id]);
  }
});

test("a step's function gets its own key from ctx.key(), and may use ctx.log", async () => {
  const run = await start("any", (ctx) =>
    ctx.map([1, 2], (index) =>
      ctx.step("charge", async (s) => {
        await nextTurn();
        ctx.log.info("charging %d", index);
        return [ctx.key(), s.key];
      }),
    ),
  );
  const keys = [1, 2].map((position) => `${run.id}/1/${position}`);
  assert.deepEqual(
    await run.result(),
    keys.map((key) => [key, key]),
  );
  await logged(run, /INFO fusee\.workflow: run-\d+\/1 charging 2/);
  const outside = await start("any", async (ctx) => ctx.key());
  assert.match((await causeOf(outside.result())).message, /only while the function of a step/);
});
