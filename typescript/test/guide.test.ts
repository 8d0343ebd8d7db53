/** The guide's programs do what their pages say. extract-manual.js has copied them. */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { type AnyWorkflow, Engine, query, workflow } from "fusee";
import { type Simulation, simulate } from "fusee/testing";
import * as cancellation from "../build/manual/guide/cancellation.js";
import * as children from "../build/manual/guide/children.js";
import * as messages from "../build/manual/guide/messages.js";
import * as pools from "../build/manual/guide/pools.js";
import * as queues from "../build/manual/guide/queues.js";
import * as replay from "../build/manual/guide/replay.js";
import * as schedules from "../build/manual/guide/schedules.js";
import { charge, price, reserve } from "../build/manual/guide/services.js";
import * as steps from "../build/manual/guide/steps.js";
import * as streams from "../build/manual/guide/streams.js";
import { replayAll } from "../build/manual/guide/testing.js";
import * as timers from "../build/manual/guide/timers.js";
import * as values from "../build/manual/guide/values.js";
import * as workflows from "../build/manual/guide/workflows.js";
import { FUSEE, temporaryDirectory, until } from "./support.js";

const tea = { item: "tea", cents: 990 };
const share = workflow("share", async (_, input: [values.Fraction, values.Customer]) => input);
const registered = [
  cancellation,
  children,
  messages,
  queues,
  schedules,
  steps,
  streams,
  timers,
  values,
  workflows,
  [replay.offer, share],
]
  .flatMap((page): unknown[] => Object.values(page))
  .filter((one): one is AnyWorkflow => Object(one).kind === "workflow");

/** Returns a function that takes the lines which the programs have printed since its last call. */
function output(t: TestContext): () => string[] {
  const lines: string[] = [];
  t.mock.method(console, "log", (line: string) => lines.push(line));
  return () => lines.splice(0);
}

function simulated(
  name: string,
  check: (sim: Simulation, printed: () => string[], t: TestContext) => Promise<void>,
) {
  test(name, (t) =>
    simulate({ workflows: registered, replays: 1 }, (sim) => check(sim, output(t), t)),
  );
}

test("a run is started, exported and replayed", async (t) => {
  const [dir, printed] = [temporaryDirectory(t), output(t)];
  await workflows.start(join(dir, "data"));
  assert.deepEqual(printed(), ["charging 990", "shipped tea"]);
  execFileSync(FUSEE, ["export", "journals", "--dir", "data"], { cwd: dir });
  await replayAll(join(dir, "journals"));
});

test("each outcome is told apart", async () => {
  await using engine = await Engine.open({ dir: ":memory:", workflows: [workflows.checkout] });
  await engine.start(workflows.checkout, "late", tea, { delay: "1h" });
  await workflows.placeOrder(engine, "light", tea);
  await workflows.placeOrder(engine, "heavy", { item: "piano", cents: 1 });
  const expected = { late: "in progress", light: "shipped tea", heavy: "failed", other: "unknown" };
  for (const [id, outcome] of Object.entries(expected)) {
    await until(async () => (await workflows.outcome(engine, id)) === outcome);
  }
  await engine.get("late").terminate();
  await until(async () => (await workflows.outcome(engine, "late")) === "stopped");
});

test("a replay does not log again", async (t) => {
  const dir = temporaryDirectory(t);
  const log = join(dir, "log");
  const command = ["sh", "-c", 'exec "$@" 2>> "$0"', log, FUSEE];
  for (const _ of [1, 2]) {
    await using engine = await Engine.open({
      dir: join(dir, "data"),
      workflows: [replay.trial],
      command,
    });
    const run = await engine.start(replay.trial, "trial-1", undefined, { requestId: "first" });
    await assert.rejects(run.query(query<void, void>("loads the code")));
  }
  assert.equal(readFileSync(log, "utf8").match(/the trial has begun/g)?.length, 1);
});

test("the engine serves its own pool", async () => {
  await using engine = await Engine.open({ dir: ":memory:", workflows: [pools.publish] });
  await pools.takeWork(engine);
  assert.equal(await engine.run(pools.publish, "a", "film"), "film.mp4");
});

test("the tenant reaches the step", async () => {
  assert.equal(await workflows.greetTenant(), "hello, acme");
});

simulated("workflows", async (sim, printed) => {
  for (const _ of [1, 2]) await workflows.placeOrder(sim, "order-0", tea);
  await sim.start(workflows.subscription, "subscription-1", 900);
  await sim.skip("365d");
  assert.deepEqual(printed(), ["charging 990", ...Array(12).fill("charging 900"), "charging 1000"]);
  await workflows.orderFor(sim, "acme", "order-1", tea);
  await workflows.orderFor(sim, "globex", "order-2", tea);
  assert.deepEqual(await workflows.ordersOf(sim, "acme"), ["order-1"]);
  assert.match(await sim.run(replay.offer, "offer-1", "tea"), /^offer 2026.*: (250|300)$/);
});

simulated("steps", async (sim, printed) => {
  steps.bank.outages = 9;
  assert.equal(await sim.run(steps.pay, "a", 990), "needs attention");
  assert.equal(await sim.run(steps.pay, "b", 990), "payment-990");
  assert.deepEqual([...steps.bank.payments.keys()], ["a/1/1", "b/1/1"]);
  assert.equal(await sim.run(steps.deposit, "large", 50_001), "declined");
  assert.equal((await sim.calls("authorize")).length, 1);
  assert.equal(await sim.run(steps.total, "total"), 700);
  assert.deepEqual(await sim.run(steps.shipAll, "all", ["a", "b"]), ["shipped a", "shipped b"]);
  await sim.run(steps.catalog, "catalog", 3);
  assert.deepEqual(printed(), ["importing 0", "importing 1", "importing 2"]);
});

simulated("timers", async (sim, printed) => {
  await timers.startLater(sim);
  const expected = { "1h": [], "14d": ["welcome"], "2h": ["your trial has ended"] };
  for (const [wait, lines] of Object.entries(expected)) {
    await sim.skip(wait);
    assert.deepEqual(printed(), lines);
  }
  await sim.run(timers.reminder, "reminder", new Date("2025-08-01T10:00Z"));
  assert.match((await sim.now()).toISOString(), /^2025-08-01T09:00/);
  assert.equal(await sim.run(timers.bargain, "cheap", "tea"), true);
  assert.equal(await sim.run(timers.bargain, "dear", "coffee"), false);
  assert.equal((await sim.calls(price)).length, 1 + 24);
  await timers.startWithLimit(sim);
  await assert.rejects(sim.get("bargain-1").result(), { name: "WorkflowTimedOut" });
});

simulated("messages", async (sim, printed) => {
  const signup = await sim.start(messages.signup, "signup-1");
  await messages.confirm(sim, String(printed()[0]?.split("/confirm/")[1]));
  assert.equal(await signup.result(), true);
  const expense = await sim.start(messages.expense, "expense-1");
  await messages.approve(sim);
  assert.equal(await expense.result(), "paid");
  for (const items of ["abc", "def"]) {
    for (const item of items) await messages.add(sim, item);
    assert.deepEqual(await sim.get("batch-1").result(), [...items]);
  }
  const delivery = await sim.start(messages.delivery, "delivery-1");
  assert.equal(await messages.track(sim), "on its way");
  await delivery.result();
  assert.equal(await messages.track(sim), "delivered");
  const cart = await sim.start(messages.cart, "cart-1");
  assert.equal(await messages.addToCart(sim, ""), "rejected");
  assert.equal(await messages.addToCart(sim, "tea"), "1 in the cart");
  assert.deepEqual(await cart.result(), ["tea"]);
});

simulated("children", async (sim, printed) => {
  assert.equal(await sim.run(children.order, "small", "tea"), "shipped tea");
  const notes = await sim.run(children.largeOrder, "large", ["piano", "tea"]);
  assert.deepEqual(notes, ["failed", "shipped tea"]);
  assert.equal(await sim.run(children.trip, "trip"), "paid");
  const other = await sim.start(messages.expense, "expense-1");
  await sim.run(children.audit, "audit", "expense-1");
  assert.equal(await other.result(), "rejected");
  await sim.run(children.register, "acme");
  await sim.get("acme-trial").result();
  assert.deepEqual(printed(), ["welcome", "your trial has ended"]);
});

simulated("cancellation", async (sim, printed) => {
  assert.equal(await sim.run(cancellation.purchase, "light", "tea"), "shipped tea");
  await assert.rejects(sim.run(cancellation.purchase, "heavy", "piano"));
  assert.deepEqual(printed().slice(4), ["refunding payment-990", "releasing piano"]);
  sim.stub(charge, () => sim.skip("1m").then(() => "slow"));
  let run = await sim.start(cancellation.rental, "rental-1", 990);
  await cancellation.cancel(sim);
  await assert.rejects(run.result(), { name: "WorkflowCancelled" });
  run = await sim.start(cancellation.rental, "rental-1", 990, { reuse: "allow" });
  for (const isPaused of [true, false]) {
    await cancellation.setPaused(sim, isPaused);
    assert.equal((await run.describe()).paused, isPaused);
  }
  await cancellation.terminate(sim);
  await assert.rejects(run.result(), { name: "WorkflowTerminated" });
  assert.deepEqual(printed(), ["refunding slow"]);
});

test("urgent work goes first, and customers take turns", async (t) => {
  const printed = output(t);
  const warned = t.mock.method(console, "warn");
  await using engine = await queues.openEngine(":memory:");
  await engine.queues.pause("reports");
  for (const title of ["a1", "a2", "g1"]) await queues.enqueue(engine, title.slice(0, 1), title);
  await queues.enqueueUrgent(engine);
  await queues.slowDown(engine);
  await engine.get("report-a2").result();
  assert.match(printed().join(), /^urgent,(a1,g1|g1,a1),a2$/);
  // The program's own changes are no actions of an operator.
  assert.doesNotMatch(warned.mock.calls.map((call) => call.arguments).join(), /operator-action/);
});

simulated("debounce and limits", async (sim, printed) => {
  for (const title of ["dra", "draft"]) await queues.saveDraft(sim, title);
  await sim.skip("1m");
  assert.deepEqual(printed(), ["draft"]);
  sim.stub(reserve, () => sim.skip("1m"));
  for (const number of Array(5).keys()) {
    await sim.start(queues.restock, `restock-${number}`, "tea");
    await sim.start(queues.bill, `bill-${number}`, 990);
  }
  await sim.skip("1200ms");
  assert.deepEqual([(await sim.calls(reserve)).length, printed().length], [3, 2]);
});

simulated("schedules", async (sim, printed) => {
  await schedules.nightly(sim);
  await schedules.trigger(sim);
  await schedules.backfill(sim, new Date("2025-01-01"), new Date("2025-01-03"));
  assert.deepEqual(
    printed().map((line) => line.slice(-10)),
    ["2025-06-15", "2025-01-01", "2025-01-02"],
  );
  await schedules.hourly(sim);
  await sim.skip("1d");
  await schedules.stop(sim);
  await sim.skip("2d");
  assert.equal(printed().length, 1 + 24);
});

simulated("streams", async (sim, printed) => {
  await sim.run(streams.booking, "booking-1");
  await streams.follow(sim);
  await streams.showLatest(sim);
  assert.deepEqual(printed(), ["charging 990", "charging", "booked", "booked"]);
  await sim.start(streams.chat, "chat-1", "How do I get to Bern?");
  assert.equal(await streams.readAnswer(sim), "Take the train.");
});

simulated("values", async (sim, _, t) => {
  const invoice = { items: ["tea"], cents: 990, due: new Date("2026-06-02") };
  const extended = { ...invoice, cents: 1240, due: new Date("2026-06-09") };
  assert.deepEqual(await sim.run(values.overdue, "invoice", invoice), extended);
  const [part, { phone }] = await sim.run(share, "s", [
    new values.Fraction("1/3"),
    { name: "acme" },
  ]);
  assert.deepEqual([String(part), phone], ["1/3", undefined]);
  const path = await sim.run(values.exportSales, "export", temporaryDirectory(t));
  assert.equal(statSync(path).size, 8_000_000);
});
