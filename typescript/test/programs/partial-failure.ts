/** A workflow mails everyone, and reports the addresses that have failed. */

import assert from "node:assert/strict";
import { step, workflow } from "fusee";
import type { Simulation } from "fusee/testing";

const mail = step("mail", (address: string) => {
  if (!address.includes("@")) throw new Error("this is no address");
});

const newsletter = workflow(
  "newsletter",
  async (ctx, addresses: string[]) => {
    const outcomes = await Promise.allSettled(addresses.map((address) => ctx.step(mail, address)));
    return addresses.filter((_, index) => outcomes[index]?.status === "rejected");
  },
  { stopOnCancel: true },
);

export const workflows = [newsletter];

export async function check(sim: Simulation) {
  assert.deepEqual(await sim.run(newsletter, "news-1", ["ada@example.org", "bob"]), ["bob"]);
}
