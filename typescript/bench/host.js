/** The loads of `bench/engines/host_gains.py`. Each returns how many steps it has run or replayed. */

import { Engine, query, step, workflow } from "fusee";

const stepsDone = query("steps");

/** Returns an order of about 10 KB. No two have the same lines. */
function orderOf(seed) {
  const line = (at) => {
    const number = (seed * 7919 + at * 104729) % 1000003;
    return { sku: `sku-${number}`, title: `Item ${number}`, count: at, price: number / 100 };
  };
  return { seed, lines: Array.from({ length: 150 }, (_, at) => line(at)) };
}

export async function start({ dir, command }) {
  let lastRun = 0;
  let lastSeed = 0;
  let finishedRun;

  const countDown = step("count_down", (left) => left - 1);
  const chain = workflow("chain", async (ctx, first) => {
    let steps = 0;
    for (let left = first; left > 0; steps++) left = await ctx.step(countDown, left);
    return steps;
  });
  const queried = workflow("queried", async (ctx, first) => {
    const steps = await chain.code(ctx, first);
    ctx.onQuery(stepsDone, () => steps);
  });

  const replace = step("replace", () => orderOf(++lastSeed));
  const edits = workflow("edits", async (ctx, total) => {
    let order = orderOf(0);
    for (let steps = 0; steps < total; steps++) order = await ctx.step(replace, order);
    return total;
  });

  const engine = await Engine.open({ dir, command, workflows: [chain, queried, edits] });
  const burst = (code) => async (runs, steps) => {
    const results = Array.from({ length: runs }, () => engine.run(code, `run-${++lastRun}`, steps));
    return (await Promise.all(results)).reduce((sum, count) => sum + count);
  };
  return {
    /** Does what a round needs and must not count. Returns the ID of the host's process. */
    async prepare(method, steps) {
      if (method === "replay" && !finishedRun) {
        finishedRun = await engine.start(queried, "queried", steps);
        await finishedRun.result();
      }
      return engine.hostPid;
    },
    count: burst(chain),
    edit: burst(edits),
    /** The host replays a finished run for each query. */
    replay: () => finishedRun.query(stepsDone),
    close: () => engine.close(),
  };
}
