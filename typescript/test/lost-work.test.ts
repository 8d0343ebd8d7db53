/** Work that a cancellation, a race or a missing `await` could lose is kept, or else reported. */

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { once } from "node:events";
import { test } from "node:test";
import { type Context, query, signal, WorkflowCancelled, workflow } from "fusee";
import { pending, until } from "./support.js";
import { logged, logOf, workbench } from "./workbench.js";

const [go, state] = [signal<string>("go"), query<void, unknown>("state")];
const waiter = workflow("waiter", (ctx) => ctx.waitFor(go));
const { start, engine, lenient } = workbench(
  { stops: { stopOnCancel: true }, plain: {} },
  { others: [waiter] },
);

test("a shield keeps its result under stopOnCancel, and otherwise the log warns", async () => {
  for (const kind of ["stops", "plain"] as const) {
    const run = await start(kind, async (ctx) => {
      let [receipt, refunded] = ["", ""];
      ctx.onQuery(state, () => refunded);
      try {
        receipt = await ctx.shield(() => ctx.waitFor(go));
        await ctx.sleep("7d");
      } finally {
        if (receipt) refunded = await ctx.shield(() => ctx.step("refund", () => receipt));
      }
    });
    await pending(run, "go");
    await run.cancel();
    await run.signal(go, "receipt");
    await assert.rejects(run.result(), WorkflowCancelled);
    assert.equal(await run.query(state), kind === "stops" ? "receipt" : "");
    if (kind === "plain")
      await logged(run, /discards the result of a ctx.shield.*\[discarded-shield-result\]/);
  }
});

test("the log warns of a cancelled step that succeeds after its cleanup has begun", async () => {
  for (const heedsSignal of [true, false]) {
    const done: string[] = [];
    const run = await start("stops", (ctx) =>
      ctx
        .step("charge", async (s) => {
          done.push("began");
          await once(s.signal, "abort");
          await until(() => done.includes("refund"));
          if (heedsSignal) s.signal.throwIfAborted();
        })
        .finally(() => ctx.shield(() => ctx.step("refund", () => done.push("refund")))),
    );
    await until(() => done.length);
    await run.cancel();
    await assert.rejects(run.result(), WorkflowCancelled);
    assert.equal(
      /cancelled step charge still ran.*\[cleanup-before-step\]/.test(logOf(run).join()),
      !heedsSignal,
    );
  }
});

test("a child whose start wins a race goes on, or else the log warns", async () => {
  const code = async (ctx: Context<unknown>) => {
    let child: Promise<string> | undefined;
    let result: unknown;
    ctx.onQuery(state, () => result);
    await ctx.race(() => {
      const begun = ctx.child(waiter, `child-${ctx.id}`);
      child = begun;
      return [begun.started(), ctx.sleep("1h")];
    });
    await ctx.waitFor(go);
    result = await child;
  };
  const run = await start("stops", code);
  await pending(run, "go");
  await engine().get(`child-${run.id}`).signal(go, "alive");
  await run.signal(go, "");
  await run.result();
  assert.equal(await run.query(state), "alive");
  await logged(
    await start("plain", code),
    /ctx.race that cancels the child.*\[race-cancels-child\]/,
  );
});

test("the log warns of a failed step only if the code never awaits it", async () => {
  for (const when of ["before", "after", "never"]) {
    const run = await lenient.start("plain", async (ctx) => {
      const failing = ctx.step("mail", () => Promise.reject(new Error(`awaited ${when}`)));
      if (when === "before") failing.catch(() => {});
      await ctx.sleep("1h");
      try {
        if (when === "after") await failing;
      } catch {}
    });
    await run.result();
    if (when !== "never") continue;
    await logged(run, /nothing awaits has failed \(Error: awaited never/);
    assert.doesNotMatch(logOf(run).join(), /unhandled rejection/);
  }
});

test("the log warns of a race whose job a queue has begun in an earlier race", async () => {
  const run = await start("stops", async (ctx) => {
    let queued: Promise<unknown> | undefined;
    const first = ctx.race(() => {
      const job = ctx.step("first", () => {});
      queued = job.then(() => ctx.step("second", () => {}));
      return [job];
    });
    await Promise.allSettled([first, ctx.race(() => [queued])]);
  });
  await logged(run, /ctx.race that fails because another race.*AsyncResource.bind/);
});

test("the log warns of cleanup that a cancelled handler leaves behind", async () => {
  const work = signal("work");
  const run = await start("plain", async (ctx) => {
    const branch = () => ctx.sleep("job", "1d").finally(() => ctx.step("refund", () => {}));
    ctx.onSignal(work, () => Promise.all([branch(), ctx.sleep("1d")]));
    await ctx.waitFor(go);
  });
  await run.signal(work);
  await pending(run, "job");
  await run.cancel();
  await logged(run, /handler of work .* ctx.shield.*\[cancelled-tasks\]/);
});

test("a program whose host dies unnoticed exits with code 1", () => {
  const codes = ["", "engine.stopped.catch(() => {});"].map((watch) => {
    const program = `import { Engine } from "fusee";
      const engine = await Engine.open({ dir: ":memory:", workflows: [] });
      ${watch} process.kill(engine.hostPid, "SIGKILL");`;
    return spawnSync(process.execPath, ["--input-type=module", "-e", program]).status;
  });
  assert.deepEqual(codes, [1, 0]);
});

test("the log warns of a job that a returned shield keeps from a cancellation", async () => {
  for (const isInherited of [false, true]) {
    const run = await start("stops", async (ctx) => {
      const wait = ctx.waitFor(go).catch(() => {});
      let job: Promise<unknown> | undefined;
      await ctx.shield(async () => {
        job = wait.then(() => ctx.map([1], () => ctx.step("job", () => "ran")));
        if (!isInherited) await job;
      });
      const result = await job;
      ctx.log.info("ended");
      return result;
    });
    await pending(run, "go");
    await run.cancel();
    assert.deepEqual(await run.result(), ["ran"]);
    await logged(run, /ended/);
    assert.equal(/ctx.shield that has already ended/.test(logOf(run).join()), isInherited);
  }
});

test("the log warns of a signal that continueAsNew loses in a wait that nothing awaits", async () => {
  const end = signal("end");
  for (const awaits of ["early", "late", "never"]) {
    const run = await lenient.start("plain", async (ctx, input) => {
      if (input) return ctx.log.info("continued");
      const wait = ctx.waitFor(go);
      void ctx.waitFor(signal("unsent"));
      if (awaits === "early") await Promise.all([wait]);
      await ctx.waitFor(end);
      if (awaits === "late") await wait;
      return ctx.continueAsNew(true);
    });
    await run.signal(go, "value");
    await run.signal(end);
    await run.result();
    await logged(run, /continued/);
    assert.equal(
      /nothing awaits has taken signal go.*\[forgotten-wait\]/.test(logOf(run).join()),
      awaits === "never",
    );
  }
});
