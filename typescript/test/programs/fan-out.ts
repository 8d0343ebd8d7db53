/** A workflow counts the words of its pages in parallel, and adds the counts. */

import assert from "node:assert/strict";
import { step, workflow } from "fusee";
import type { Simulation } from "fusee/testing";

const countWords = step("countWords", (page: string) => page.split(" ").length);

const wordCount = workflow(
  "wordCount",
  async (ctx, pages: string[]) => {
    const counts = await Promise.all(pages.map((page) => ctx.step(countWords, page)));
    return counts.reduce((sum, count) => sum + count, 0);
  },
  { stopOnCancel: true },
);

export const workflows = [wordCount];

export async function check(sim: Simulation) {
  assert.equal(await sim.run(wordCount, "count-1", ["a b", "c", "d e f"]), 6);
}
