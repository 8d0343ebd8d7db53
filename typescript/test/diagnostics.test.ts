/** Each warning has a code, and the host's settings decide what it does. */

import assert from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import { execFileSync } from "node:child_process";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { type Context, Engine, type EngineOptions, signal, step, workflow } from "fusee";
import { replay, type Simulation, simulate } from "fusee/testing";
import { z } from "zod";
import { FUSEE, pending, temporaryDirectory, until } from "./support.js";
import { logged, logOf, workbench } from "./workbench.js";

const go = signal<number>("go", { schema: z.number() });
const end = signal("end");
const { start } = workbench({ any: { stopOnCancel: true } });

const forgetful = workflow("forgetful", async (ctx) => {
  void ctx.step("mail", () => Promise.reject(new Error("no address")));
  await ctx.sleep("1ms");
  await ctx.waitFor(end);
  return "done";
});

async function open(t: TestContext, options: EngineOptions): Promise<Engine> {
  const engine = await Engine.open({ dir: ":memory:", ...options });
  t.after(() => engine.close());
  return engine;
}

test("strict holds a run until the setting is relaxed, and the console gets each code", async (t) => {
  const [warn, error] = (["warn", "error"] as const).map(
    (name) => t.mock.method(console, name, () => {}).mock,
  );
  const options = { dir: temporaryDirectory(t), workflows: [forgetful] };
  const strict = await open(t, options);
  const run = await strict.start(forgetful, "a");
  await until(async () => (await run.describe()).pending.map(({ name }) => name).join() === "end");
  await run.signal(end);
  assert.match(await until(async () => (await run.describe()).heldText), /unawaited-failure/);
  assert.match(await until(() => error?.calls[0]?.arguments[0]), /^fusee: .*a\/1 .*\]$/s);
  await strict.close();

  const relaxed = await open(t, { ...options, strict: false });
  assert.equal(await relaxed.get("a").result(), "done");
  const line = await until(() => warn?.calls.at(-1)?.arguments[0]);
  assert.match(line, /^fusee: a\/1 .*no address.* \[unawaited-failure\]$/);
});

test("lost work holds its run under strict", async () => {
  const mistakes: [string, (ctx: Context<unknown>) => Promise<unknown>][] = [
    ["unawaited-operation", async (ctx) => void ctx.sleep("1h")],
    ["unawaited-operation", async (ctx) => !!ctx.waitFor(end)],
    ["unawaited-failure", async () => void Promise.reject(new Error("lost"))],
  ];
  for (const [code, mistake] of mistakes) {
    const run = await start("any", mistake);
    assert.match(await until(async () => (await run.describe()).heldText), new RegExp(code));
  }
});

test("a signal of the wrong type is refused, and does not hold its run", async () => {
  const run = await start("any", (ctx) => ctx.waitFor(go));
  await pending(run, "go");
  await assert.rejects(run.signal(signal<string>("go"), "no number"), {
    name: "PayloadMismatch",
    message: /unreadable-signal/,
  });
  await run.signal(go, 1);
  assert.equal(await run.result(), 1);
});

test("races with timers, a logged clock and waits side by side give no warning", async () => {
  const run = await start("any", async (ctx) => {
    const late = async () => {
      await ctx.sleep("1h");
      throw new Error("too late");
    };
    const work = ctx.step("work", () => Object.create(null));
    await Promise.race([work, ctx.sleep("1h"), ctx.sleep("2h").then(() => 1), late()]);
    const values = await ctx.map([1, 2, 3], () => ctx.waitFor(go), { concurrency: 2 });
    ctx.log.info("ended at %d", Date.now());
    return values;
  });
  for (const value of [1, 2, 3]) await run.signal(go, value);
  await logged(run, /ended/);
  assert.deepEqual(await run.result(), [1, 2, 3]);
  assert.equal(logOf(run).length, 1);
});

test("a simulation takes strict, and the action of a code outranks it", async (t) => {
  const { mock } = t.mock.method(console, "warn", () => {});
  const options = { workflows: [forgetful], strict: true };
  const finish = async (sim: Simulation) =>
    (await sim.signalWithStart(forgetful, "a", undefined, end)).result();
  await simulate({ ...options, diagnostics: { "unawaited-failure": "ignore" } }, finish);
  assert.equal(mock.callCount(), 0);
  await assert.rejects(simulate(options, finish), /unawaited-failure/);
});

test("the work that a run or a step loses has its code", async (t) => {
  const { mock } = t.mock.method(console, "warn", () => {});
  const mistakes: Record<string, (ctx: Context<unknown>) => Promise<unknown>> = {
    "abandoned-steps": async (ctx) => void ctx.step("slow", () => {}),
    "unstorable-result": (ctx) => ctx.step("load", () => () => {}).catch(() => {}),
    "late-signal-handler": (ctx) => ctx.sleep("1h").then(() => ctx.onSignal(end, () => {})),
  };
  const careless = workflow(
    "careless",
    (ctx, code: string) => mistakes[code]?.(ctx) as Promise<unknown>,
  );
  await simulate({ workflows: [careless], strict: false }, async (sim) => {
    sim.stub("slow", () => sim.skip("1h"));
    for (const code of Object.keys(mistakes)) {
      await (await sim.signalWithStart(careless, code, code, end)).result();
    }
  });
  const lines = mock.calls.map((call) => call.arguments[0]).join();
  for (const code of Object.keys(mistakes)) assert.ok(lines.includes(`[${code}]`), code);
});

test("the host reports a blocked program", async (t) => {
  const log = join(temporaryDirectory(t), "log");
  const blocks = workflow("blocks", async () => {
    for (let tries = 0; tries < 6000; tries++) {
      if (readFileSync(log, "utf8").includes("[blocked-program]")) return "reported";
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 10);
    }
    return "not reported";
  });
  const command = ["sh", "-c", 'exec "$@" 2> "$0"', log, FUSEE];
  const settings = { blocked_after: "50ms" };
  const engine = await open(t, { workflows: [blocks], command, settings });
  assert.equal(await engine.run(blocks, "a"), "reported");
});

test("a predicate that reads the time warns below format level 6", async (t) => {
  const { mock } = t.mock.method(console, "warn", () => {});
  const timed = workflow("timed", (ctx) => ctx.condition(() => ctx.now().getTime() > 0));
  // No host of today starts such a run, so a filter lowers the level that the SDK sees.
  const filter = `while read -r line; do printf '%s\\n' "$line" | sed -E 's/("format_level":)[0-9]+/\\15/'; done`;
  const command = ["sh", "-c", `"$0" "$@" | ${filter}`, FUSEE];
  await (await open(t, { workflows: [timed], command, strict: false })).run(timed, "a");
  await until(() =>
    mock.calls.some((call) => /\[unrecorded-predicate-time\]/.test(call.arguments[0])),
  );
});

test("a replay takes the build and the action of a code", async (t) => {
  const [data, exported] = [temporaryDirectory(t), join(temporaryDirectory(t), "export")];
  const charge = step("charge", (_cents: number) => {});
  const billing = (cents: number) => workflow("bill", (ctx) => ctx.step(charge, cents));
  const engine = await open(t, { dir: data, workflows: [billing(1)], settings: { build: "v1" } });
  await engine.run(billing(1), "a");
  await engine.close();
  execFileSync(FUSEE, ["export", exported, "--dir", data]);
  const workflows = [billing(2)];
  const different = async (build: string, options: EngineOptions) =>
    (await replay(exported, { ...options, workflows, settings: { build } })).different["a/1"];
  assert.equal(await different("v2", { strict: true }), undefined);
  assert.equal(await different("v1", { strict: true }), undefined);
  const diagnostics = { "changed-by-deploy": "error", "changed-input": "error" } as const;
  assert.match(String(await different("v1", { diagnostics })), /changed-input/);
  assert.match(String(await different("v2", { diagnostics })), /changed-by-deploy/);
  const counts = [false, true].map(
    async (openOnly) => (await replay(exported, { workflows, openOnly })).same,
  );
  assert.deepEqual(await Promise.all(counts), [1, 0]);
});

test("the default build is a digest of the main script's package", (t) => {
  const folder = temporaryDirectory(t);
  const main = `import { Engine, workflow } from ${JSON.stringify(import.meta.resolve("fusee"))};
    const idle = workflow("idle", async () => {});
    const engine = await Engine.open({ dir: ":memory:", workflows: [idle] });
    await engine.run(idle, "a");
    console.log((await engine.get("a").describe()).build);
    await engine.close();`;
  writeFileSync(join(folder, "package.json"), "{}");
  mkdirSync(join(folder, "bin"));
  writeFileSync(join(folder, "bin", "main.mjs"), main);
  const builds = ["1", "2"].map((price) => {
    writeFileSync(join(folder, "prices.js"), price);
    return execFileSync(process.execPath, [join(folder, "bin", "main.mjs")], { encoding: "utf8" });
  });
  assert.match(builds.join(""), /^([0-9a-f]{8}\n){2}$/);
  assert.notEqual(builds[0], builds[1]);
});

test("a run inherits the async context of open only with the option", async (t) => {
  const { mock } = t.mock.method(console, "warn", () => {});
  const region = new AsyncLocalStorage<string>();
  const where = workflow("where", (ctx) => ctx.step("read", () => region.getStore() ?? "none"));
  const seen = async (inheritAsyncContext?: boolean) => {
    const engine = await region.run("eu", () =>
      open(t, { workflows: [where], inheritAsyncContext }),
    );
    return region.run("of a request", () => engine.run(where, "a"));
  };
  assert.deepEqual([await seen(true), await seen(false), mock.callCount()], ["eu", "none", 0]);
  assert.equal(await seen(), "none");
  assert.match(
    String(mock.calls[0]?.arguments[0]),
    /inheritAsyncContext.*\[uninherited-async-context\]$/,
  );
  const diagnostics = { "uninherited-async-context": "error" } as const;
  await assert.rejects(
    region.run("eu", () => open(t, { workflows: [where], diagnostics })),
    { name: "ConfigError", message: /uninherited-async-context/ },
  );
});

test("a mistake in a definition is one warning of the process, and as an error refuses the opening", async (t) => {
  const warnings: (Error & { code?: string })[] = [];
  process.on("warning", (warning) => warnings.push(warning));
  const options = { version: "2", retension: "1d" };
  const workflows = [workflow("misspelt", async () => {}, options)];
  await until(() => warnings.length);
  await open(t, { workflows, strict: false });
  await assert.rejects(open(t, { workflows }), {
    name: "ConfigError",
    message: /no option retension/,
  });
  assert.deepEqual(
    warnings.map(({ name, code }) => [name, code]),
    [["FuseeWarning", "unknown-option"]],
  );

  workflow("circular", async () => {}, { holdOn: [undefined as never] });
  assert.equal((await until(() => warnings[1])).code, "invalid-hold-on");
});
