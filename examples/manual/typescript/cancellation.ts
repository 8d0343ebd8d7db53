import { type Client, workflow } from "fusee";
import { charge, refund, release, reserve, ship } from "./services.js";

// begin cancellation/saga
export const purchase = workflow(
  "purchase",
  async (ctx, item: string) => {
    const insist = { retry: { attempts: null, max: "5m" } };
    const undo: (() => Promise<void>)[] = [];
    try {
      await ctx.step(reserve, item);
      undo.push(() => ctx.step(release, item, insist));
      const payment = await ctx.step(charge, 990);
      undo.push(() => ctx.step(refund, payment, insist));
      return await ctx.step(ship, item);
    } catch (error) {
      for (const compensate of undo.reverse()) await ctx.shield(compensate);
      throw error;
    }
  },
  { stopOnCancel: true },
);
// end cancellation/saga

// begin cancellation/cleanup
export const rental = workflow(
  "rental",
  async (ctx, cents: number) => {
    const payment = await ctx.shield(() => ctx.step(charge, cents));
    try {
      await ctx.sleep("7d");
    } catch (error) {
      await ctx.shield(() => ctx.step(refund, payment));
      throw error;
    }
  },
  { stopOnCancel: true },
);
// end cancellation/cleanup

export async function cancel(engine: Client) {
  // begin cancellation/cancel
  await engine.get(rental, "rental-1").cancel("plans changed");
  // end cancellation/cancel
}

export async function terminate(engine: Client) {
  // begin cancellation/terminate
  await engine.get(rental, "rental-1").terminate("a duplicate");
  // end cancellation/terminate
}

// begin cancellation/pause
export async function setPaused(engine: Client, isPaused: boolean) {
  const run = engine.get(rental, "rental-1");
  if (isPaused) await run.pause();
  else await run.resume();
}
// end cancellation/pause
