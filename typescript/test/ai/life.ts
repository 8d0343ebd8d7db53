/**
 * One process of a run that is killed at each effect: node life.js DIR URL PROGRAM...
 *
 * The process notes each effect in a file, and kills itself if that effect is a new one.
 */

import { appendFileSync, readFileSync } from "node:fs";
import { Engine, workflow } from "fusee";
import { stepOf } from "fusee/ai";
import { modelAt } from "./model-server.js";
import { durable, PROGRAMS, textOf, toolsWith } from "./programs.js";

const [dir, url, ...names] = process.argv.slice(2) as [string, string, ...string[]];

function note(effect: string): void {
  const isNew = !readFileSync(`${dir}/effects`, "utf8").split("\n").includes(effect);
  appendFileSync(`${dir}/effects`, `${effect}\n`);
  if (isNew) process.kill(process.pid, "SIGKILL");
}

const flow = workflow(
  "flow",
  async (ctx, _: string) => {
    const model = modelAt(url, (...request) =>
      fetch(...request).finally(() => note(`model ${ctx.key()}`)),
    );
    const tools = toolsWith((city, call) => note(`${city} ${stepOf(call).key}`));
    const results = [];
    for (const name of names) results.push(await PROGRAMS[name]?.(durable(ctx, { model, tools })));
    return results;
  },
  { stopOnCancel: true },
);

await using engine = await Engine.open({ dir: `${dir}/data`, workflows: [flow] });
const run = await engine.start(flow, "a", "", { requestId: "once" });
console.log(JSON.stringify([await run.result(), await textOf(run)]));
