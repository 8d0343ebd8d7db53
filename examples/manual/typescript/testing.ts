import assert from "node:assert/strict";
import { test } from "node:test";
import { rental } from "./cancellation.js";
import { expense } from "./messages.js";
import { charge, refund } from "./services.js";
import { checkout } from "./workflows.js";

// begin testing/stub

import { replay, simulate } from "fusee/testing";

test("an order is charged and shipped", () =>
  simulate({ workflows: [checkout] }, async (sim) => {
    sim.stub(charge, () => "payment-1");
    assert.equal(await sim.run(checkout, "order-1", { item: "tea", cents: 990 }), "shipped tea");
    const [payment] = await sim.calls(charge);
    assert.equal(payment?.input, 990);
  }));
// end testing/stub

// begin testing/time
test("an expense expires", () =>
  simulate({ workflows: [expense] }, async (sim) => {
    const run = await sim.start(expense, "expense-1");
    await sim.skip("4d");
    assert.equal(await run.result(), "expired");
  }));
// end testing/time

// begin testing/crash
test("a rental is refunded after a crash", () =>
  simulate({ workflows: [rental] }, async (sim) => {
    const run = await sim.start(rental, "rental-1", 990);
    await sim.skip("1d");
    await sim.crash();
    await run.cancel();
    assert.equal((await sim.effects(refund)).length, 1);
  }));
// end testing/crash

// begin testing/seeds
test("an order is charged once", () =>
  simulate({ workflows: [checkout], seeds: 10, faults: { crash: 0.2 } }, async (sim) => {
    sim.stub(charge, () => "payment-1");
    await sim.run(checkout, "order-1", { item: "tea", cents: 990 });
    assert.equal((await sim.effects(charge)).length, 1);
  }));
// end testing/seeds

export async function replayAll(journals: string) {
  // begin testing/replay
  const { same, different } = await replay(journals, { workflows: [checkout] });
  assert.deepEqual(different, {});
  assert.ok(same > 0);
  // end testing/replay
}
