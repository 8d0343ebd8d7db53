/** The packed package under CommonJS, the compiler, ESLint, Jest, Vitest and tsx. */

import assert from "node:assert/strict";
import { cpSync } from "node:fs";
import { basename, join } from "node:path";
import { test } from "node:test";
import { Project, TSC, TSC_5 } from "./packed.js";
import { Program, ROOT } from "./support.js";

const project = await Project.create("runners");

test("require loads no ES module, and its steps run in threads and in an imported engine", async () => {
  project.write(
    "square.js",
    `const { NonRetryable, step } = require("fusee");
    module.exports = { square: step("square", (n) => {
      if (n < 0) throw new NonRetryable("negative");
      return [n * n, require("node:worker_threads").isMainThread];
    }, { thread: __filename, retry: { attempts: null } }) };`,
  );
  project.write(
    "both.js",
    `const required = require("fusee");
    const { square } = require("./square.js");
    const job = required.workflow("job", (ctx, n) => ctx.step(square, n));
    import("fusee").then(async (imported) => {
      console.log(Object.keys(imported).filter((name) => !required[name]));
      await Promise.all([required, imported].map(async ({ Engine }) => {
        const engine = await Engine.open({ dir: ":memory:", workflows: [job] });
        const error = await engine.run(job, "a", -1).catch((thrown) => thrown);
        console.log(await engine.run(job, "b", 3), error instanceof required.WorkflowFailed);
        await engine.close();
      }));
    });`,
  );
  const output = await project.node("--no-require-module", "both.js");
  assert.equal(output, `[]\n${"[ 9, false ] true\n".repeat(2)}`);
});

test("the types are the same for import and require, under each module resolution", async () => {
  const library = `import { type Context, workflow } from "fusee";
    import { TestEngine } from "fusee/testing";
    export const nap = (ctx: Context) => ctx.sleep("1s");
    export const open = (): Promise<TestEngine> => TestEngine.open({});
    // @ts-expect-error
    workflow(1);`;
  project.write("types/library.ts", library);
  project.write(
    "types/main.mts",
    `import { type Engine, workflow } from "fusee";
    import { nap, open } from "./library.js";
    workflow("job", (ctx) => nap(ctx));
    export const engine: Engine = await open();`,
  );
  for (const [compiler, module, resolution, file] of [
    [[TSC_5], "commonjs", "node10", "library.ts"],
    [[TSC, "--ignoreConfig"], "node16", "node16", "main.mts"],
    [[TSC, "--ignoreConfig"], "preserve", "bundler", "main.mts"],
  ] as const) {
    const options = `--strict --noEmit --skipLibCheck --target es2022 --lib es2022 --types node`;
    const modules = ["--module", module, "--moduleResolution", resolution];
    await project.node(...compiler, ...options.split(" "), ...modules, `types/${file}`);
  }
});

test("the manual's ESLint configuration finds mistakes, and accepts the correct programs", async () => {
  const mistakes: [string, RegExp][] = [
    ['let x = 0; await ctx.step("a", () => { x = 1; }); return x;', /skips this assignment/],
    ['let x = 0; await ctx.step("a", async () => { const y = 1; x += y; });', /skips this/],
    ['let x = 0; await ctx.step("a", () => x++); return x;', /skips this assignment/],
    ['ctx.sleep("1h");', /must be awaited/],
    ['if (ctx.step("a", () => false)) return 1;', /Expected non-Promise/],
    ['[1].forEach(async () => { await ctx.step("a", () => 1); });', /Promise returned/],
    ["return Temporal.Now.instant().toString();", /ctx.now/],
    ["await new Promise((resolve) => setTimeout(resolve, 5));", /ctx.sleep/],
    ['await fetch("/prices");', /into a step/],
  ];
  const correct = [
    "return [Date.now(), new Date(), Math.random(), crypto.randomUUID()];",
    'return ctx.step("a", () => Temporal.Now.instant().toString());',
    'return ctx.step("a", () => { let sum = 0; for (const n of [1]) sum += n; return sum; });',
    'let x = 0; x += await ctx.step("a", () => fetch("/prices").then(() => 1)); return x;',
    'ctx.onQuery("age", () => String(Temporal.Now.instant())); console.log(Temporal.Now.instant());',
  ];
  const write = (name: string, body: string) =>
    project.write(
      `eslint/${name}.ts`,
      `import { workflow } from "fusee"; workflow("a", async (ctx) => { ${body} });`,
    );
  for (const [index, [body]] of mistakes.entries()) write(`wrong-${index}`, body);
  for (const [index, body] of correct.entries()) write(`right-${index}`, body);
  cpSync(new URL("typescript/test/programs", ROOT), join(project.dir, "eslint"), {
    recursive: true,
  });
  project.write(
    "eslint/tsconfig.json",
    '{"compilerOptions": {"strict": true, "module": "nodenext"}}',
  );
  project.write(
    "lint.mjs",
    `import { ESLint } from "eslint";
    console.log(JSON.stringify(await new ESLint({ cwd: process.cwd() + "/eslint" }).lintFiles(".")));`,
  );
  const files: { filePath: string; messages: { message: string }[] }[] = JSON.parse(
    await project.node("lint.mjs"),
  );
  assert.ok(files.length > mistakes.length + correct.length + 30);
  for (const { filePath, messages } of files) {
    const [, index] = /^wrong-(\d+)/.exec(basename(filePath)) ?? [];
    const found = messages.map(({ message }) => message).join();
    assert.match(found, mistakes[Number(index)]?.[1] ?? /^$/, `${filePath}: ${found}`);
  }
});

/** The tests of the manual load the package first. These install every fake before they do. */
const underFakes = (load: (name: string) => string) => `
  test("a run with heartbeats, a stream and an unhandled rejection", async () => {
    const { stream, workflow } = ${load("fusee")};
    const { simulate, TestEngine } = ${load("fusee/testing")};
    const lines = stream("lines");
    const job = workflow("job", (ctx) => {
      Promise.reject(new Error("left alone"));
      return ctx.step("get", async (s) => {
        s.heartbeat(1);
        await s.write(lines, "one");
        return { at: new Date(5) };
      });
    });
    const engine = await TestEngine.open({ workflows: [job], strict: false });
    expect((await engine.run(job, "a")).at.getTime()).toBe(5);
    await engine.close();
    const simulation = simulate({ workflows: [job], strict: false }, (sim) => {
      sim.stub("get", (missing) => expect(missing).toBeGreaterThan(0));
      return sim.start(job, "a");
    });
    await expect(simulation).rejects.toThrow(/value must be/);
  }, 60000);`;

test("Jest runs workflows with its defaults and under its fake timers", async () => {
  const early = `jest.useFakeTimers(); ${underFakes((name) => `require("${name}")`)}`;
  project.write("jest/early.test.js", early);
  project.write(
    "jest/half.js",
    `exports.half = require("fusee").step("half", (n) => ({ half: n / 2 }), { thread: __filename });`,
  );
  project.write(
    "jest/thread.test.js",
    `const { Engine, workflow } = require("fusee");
    const job = workflow("job", (ctx) => ctx.step(require("./half.js").half, 8));
    test("a step in a thread", async () => {
      const engine = await Engine.open({ dir: ":memory:", workflows: [job] });
      expect(await engine.run(job, "a")).toStrictEqual({ half: 4 });
      await engine.close();
    }, 60000);`,
  );
  const output = await project.node(project.tool("jest/bin/jest.js"), "--runInBand", "build/jest/");
  assert.match(output, /Tests: +3 passed/);
  assert.match(output, /unhandled rejection.*left alone/s);
  assert.doesNotMatch(output, /did not exit/);
});

test("Vitest runs workflows under its fake timers", async () => {
  project.write(
    "vitest/early.test.mjs",
    `import { expect, test, vi } from "vitest";
    vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "setImmediate", "queueMicrotask", "performance", "Date"] });
    ${underFakes((name) => `await import("${name}")`)}`,
  );
  const vitest = project.tool("vitest/vitest.mjs");
  assert.match(
    await project.node(vitest, "run", "--no-color", "--dir", "vitest"),
    /Tests +2 passed/,
  );
});

test("under tsx, a step runs in a thread, and SIGTERM drains it", async (t) => {
  project.write(
    "tsx/spin.mts",
    `import { step } from "fusee";
    export const spin = step("spin", (_: void, s): void => {
      console.log("spinning");
      while (!s.closing);
      console.log("drained");
    }, { thread: import.meta.url });`,
  );
  project.write(
    "tsx/double.ts",
    `import { step } from "fusee";
    export const double = step("double", (n: number) => 2 * n, { thread: __filename });`,
  );
  project.write(
    "tsx/main.mts",
    `import { Engine, workflow } from "fusee";
    import { spin } from "./spin.mjs";
    import commonjs from "./double.js";
    const job = workflow("job", async (ctx) => {
      console.log(await ctx.step(commonjs.double, 2));
      await ctx.step(spin);
    });
    await (await Engine.open({ dir: ":memory:", workflows: [job] })).run(job, "a");`,
  );
  const command = [project.tool("tsx/dist/cli.mjs"), "tsx/main.mts"];
  const program = new Program(t, process.execPath, command, project.dir);
  await program.line("spinning");
  program.child.kill("SIGTERM");
  assert.deepEqual(await program.ended, [143, null]);
  assert.deepEqual(program.lines, ["4", "spinning", "drained"]);
});
