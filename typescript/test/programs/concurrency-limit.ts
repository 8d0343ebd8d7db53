/** A limit lets two calls of a service run at a time, across all runs. */

import assert from "node:assert/strict";
import { step, workflow } from "fusee";
import type { Simulation } from "fusee/testing";

const translate = step("translate", (word: string) => word.toUpperCase(), {
  limits: [{ name: "translator", size: 2 }],
});

const glossary = workflow(
  "glossary",
  (ctx, words: string[]) => ctx.map(words, (word) => ctx.step(translate, word)),
  { stopOnCancel: true },
);

export const workflows = [glossary];

export async function check(sim: Simulation) {
  assert.deepEqual(await sim.run(glossary, "glossary-1", ["a", "b", "c"]), ["A", "B", "C"]);
}
