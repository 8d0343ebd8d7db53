/**
 * Collects the manual's code in build/manual, where the compiler checks it: each block of the pages
 * under the name in its first line, the guide's programs, and the examples of the API reference.
 */

import { cpSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";

rmSync("build", { recursive: true, force: true });
mkdirSync("build/manual", { recursive: true });
for (const page of [
  "languages/typescript.md",
  "languages/typescript-threads.md",
  "languages/typescript-testing.md",
  "reference/ai-sdk.md",
]) {
  const text = readFileSync(`../docs/${page}`, "utf8");
  for (const [, code] of text.matchAll(/^```typescript\n(.*?)^```/gms)) {
    const name = /^\/\/ ([\w.-]+\.ts)\n/.exec(code)?.[1];
    if (!name) throw new Error(`a block of ${page} does not begin with the name of its file`);
    writeFileSync(`build/manual/${name}`, code, { flag: "wx" });
  }
}

const filter = (path) => !path.endsWith("biome.json");
cpSync("../examples/manual/typescript", "build/manual/guide", { recursive: true, filter });

/** What an example in a doc comment may use without declaring it. */
let examples = `
import assert from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import { Client, Engine, query, remoteWorkflow, StepWorker, signal, step, stream, update, workflow } from "fusee";
import type { Context, Step, Workflow } from "fusee";
import { simulate } from "fusee/testing";
declare const engine: Engine, ctx: Context;
declare const charge: Step<number, string>, checkout: Workflow<number, string>;
`;
for (const name of readdirSync("src", { recursive: true }).filter((one) => one.endsWith(".ts"))) {
  for (const [, code] of readFileSync(`src/${name}`, "utf8").matchAll(/```ts\n(.*?)```/gs)) {
    examples += `{ // ${name}\n${code.replace(/^ *\*/gm, "")}}\n`;
  }
}
writeFileSync("build/manual/api-examples.ts", examples);
