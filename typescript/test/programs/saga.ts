/** A saga books a trip, and undoes the earlier bookings if a later one fails. */

import assert from "node:assert/strict";
import { NonRetryable, step, WorkflowFailed, workflow } from "fusee";
import type { Simulation } from "fusee/testing";

const book = step("book", (part: string) => {
  if (part === "car") throw new NonRetryable("no car is left");
  return `${part}-1`;
});
const cancel = step("cancel", (_booking: string) => {}, { retry: { attempts: 10 } });

const trip = workflow(
  "trip",
  async (ctx, parts: string[]) => {
    const bookings: string[] = [];
    try {
      for (const part of parts) bookings.push(await ctx.shield(() => ctx.step(book, part)));
      return bookings;
    } catch (error) {
      for (const booking of bookings.reverse()) await ctx.shield(() => ctx.step(cancel, booking));
      throw error;
    }
  },
  { stopOnCancel: true },
);

export const workflows = [trip];

export async function check(sim: Simulation) {
  await assert.rejects(sim.run(trip, "trip-1", ["flight", "hotel", "car"]), WorkflowFailed);
  const cancelled = (await sim.effects(cancel)).map((call) => call.input);
  assert.deepEqual(cancelled, ["hotel-1", "flight-1"]);
}
