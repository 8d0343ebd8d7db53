/** Writes each TypeScript block of the manual to build/manual, under the name in its first line. */

import { mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";

rmSync("build", { recursive: true, force: true });
mkdirSync("build/manual", { recursive: true });
for (const page of [
  "typescript-quickstart.md",
  "typescript.md",
  "typescript-threads.md",
  "typescript-testing.md",
]) {
  const text = readFileSync(`../docs/${page}`, "utf8");
  for (const [, code] of text.matchAll(/^```typescript\n(.*?)^```/gms)) {
    const name = /^\/\/ ([\w.-]+\.ts)\n/.exec(code)?.[1];
    if (!name) throw new Error(`a block of ${page} does not begin with the name of its file`);
    writeFileSync(`build/manual/${name}`, code, { flag: "wx" });
  }
}
