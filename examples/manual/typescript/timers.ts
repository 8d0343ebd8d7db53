import { type Client, workflow } from "fusee";
import { notify, price } from "./services.js";

// begin timers/sleep
export const trial = workflow("trial", async (ctx) => {
  await ctx.step(notify, "welcome");
  await ctx.sleep("14d");
  await ctx.step(notify, "your trial has ended");
});
// end timers/sleep

// begin timers/until
export const reminder = workflow("reminder", async (ctx, appointment: Date) => {
  await ctx.sleep(new Date(appointment.getTime() - 3_600_000));
  await ctx.step(notify, "see you in an hour");
});
// end timers/until

// begin timers/poll
export const bargain = workflow("bargain", async (ctx, item: string) => {
  const deadline = ctx.now().getTime() + 24 * 3_600_000;
  while (ctx.now().getTime() < deadline) {
    if ((await ctx.step(price, item)) < 400) return true;
    await ctx.sleep("1h");
  }
  return false;
});
// end timers/poll

export async function startLater(engine: Client) {
  // begin timers/delay
  await engine.start(trial, "trial-1", undefined, { delay: "2h" });
  // end timers/delay
}

export async function startWithLimit(engine: Client) {
  // begin timers/timeout
  await engine.start(bargain, "bargain-1", "coffee", { timeout: "6h" });
  // end timers/timeout
}
