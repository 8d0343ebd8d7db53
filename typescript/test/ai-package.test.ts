/** The package without `ai`, and with version 6 of it. */

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { cpSync, mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { type TestContext, test } from "node:test";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { TSC } from "./packed.js";
import { ROOT, temporaryDirectory } from "./support.js";

const SDK = fileURLToPath(new URL("typescript", ROOT));
/** By its name in a project, the name of each package among the SDK's own modules. */
const COMMON = { zod: "zod", "@types/node": "@types/node" };
const VERSIONS = {
  6: { ...COMMON, ai: "ai-6", "@ai-sdk/openai-compatible": "openai-compatible-2" },
  7: { ...COMMON, ai: "ai", "@ai-sdk/openai-compatible": "@ai-sdk/openai-compatible" },
};

/** Creates a project with a copy of the package, and returns its folder and a way to run Node there. */
function projectOf(t: TestContext, packages: Record<string, string>) {
  const dir = temporaryDirectory(t);
  for (const name of ["dist", "package.json"]) {
    cpSync(join(SDK, name), join(dir, "node_modules/fusee", name), { recursive: true });
  }
  for (const [name, installed] of Object.entries(packages)) {
    const link = join(dir, "node_modules", name);
    mkdirSync(dirname(link), { recursive: true });
    symlinkSync(join(SDK, "node_modules", installed), link);
  }
  writeFileSync(join(dir, "package.json"), '{ "type": "module" }');
  // With this variable, a nested test would report in a binary format.
  const env = { ...process.env, NODE_TEST_CONTEXT: undefined };
  const node = (...parameters: string[]) =>
    promisify(execFile)(process.execPath, parameters, { cwd: dir, env }).then(
      ({ stdout }) => stdout,
      (error) => assert.fail(`${error.message}\n${error.stdout}`),
    );
  return { dir, node };
}

test("only fusee/ai needs the package ai", async (t) => {
  const { node } = projectOf(t, {});
  for (const load of ["await import", "require"]) {
    const code = `(async () => {
      ${load}("fusee");
      ${load}("fusee/testing");
      try { ${load}("fusee/ai"); } catch (error) { console.log(error.message); }
    })()`;
    assert.match(await node("--input-type=commonjs", "-e", code), /^Cannot find \w+ 'ai'/);
  }
});

for (const [version, packages] of Object.entries(VERSIONS)) {
  test(`with version ${version}, a program compiles and loads in both module formats`, async (t) => {
    const { dir, node } = projectOf(t, packages);
    const program = `
      import { createOpenAICompatible } from "@ai-sdk/openai-compatible";
      import { generateText, tool } from "ai";
      import { workflow } from "fusee";
      import { durableModel, durableTools, stableMessages, stepOf } from "fusee/ai";
      import { z } from "zod";
      const model = createOpenAICompatible({ name: "a", baseURL: "http://127.0.0.1:1" })("b");
      const key = tool({ inputSchema: z.object({}), execute: (_, call) => stepOf(call).key });
      workflow("agent", async (ctx, prompt: string): Promise<string | undefined> => {
        const tools = durableTools(ctx, { key });
        const result = await generateText({ model: durableModel(ctx, model), tools, prompt });
        await generateText({ model, messages: stableMessages(result.response.messages) });
        return result.staticToolResults[0]?.output;
      });
      console.log(typeof durableModel);`;
    for (const file of ["a.mts", "a.cts"]) writeFileSync(join(dir, file), program);
    const options = ["--strict", "--skipLibCheck", "--module", "nodenext", "--types", "node"];
    await node(TSC, ...options, "a.mts", "a.cts");
    assert.equal(await node("a.mjs"), "function\n");
    assert.equal(await node("a.cjs"), "function\n");
  });
}

test("the tests of fusee/ai pass with version 6", async (t) => {
  const { dir, node } = projectOf(t, VERSIONS[6]);
  for (const name of ["ai", "ai.test.js", "support.js"]) {
    cpSync(join(SDK, "build/test", name), join(dir, name), { recursive: true });
  }
  assert.match(await node("--test-reporter=tap", "ai.test.js"), /^# pass \d\d\n# fail 0$/m);
});
