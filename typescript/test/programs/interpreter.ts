/** A workflow runs a plan of sequential and parallel parts, which it gets as its input. */

import assert from "node:assert/strict";
import { type Context, step, workflow } from "fusee";
import type { Simulation } from "fusee/testing";

type Plan = string | { sequence: Plan[] } | { parallel: Plan[] };

const perform = step("perform", (task: string) => task);

async function follow(ctx: Context<Plan>, plan: Plan): Promise<string[]> {
  if (typeof plan === "string") return [await ctx.step(perform, plan)];
  if ("parallel" in plan) return (await ctx.map(plan.parallel, (part) => follow(ctx, part))).flat();
  const done: string[] = [];
  for (const part of plan.sequence) done.push(...(await follow(ctx, part)));
  return done;
}

const pipeline = workflow("pipeline", follow, { stopOnCancel: true });

export const workflows = [pipeline];

export async function check(sim: Simulation) {
  const plan = { sequence: ["fetch", { parallel: ["lint", "test"] }, "deploy"] };
  assert.deepEqual(await sim.run(pipeline, "pipeline-1", plan), [
    "fetch",
    "lint",
    "test",
    "deploy",
  ]);
}
