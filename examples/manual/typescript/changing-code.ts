import { Engine, step, workflow } from "fusee";
import { charge, notify, ship } from "./services.js";

// begin changing-code/before
export const order1 = workflow("order", async (ctx, item: string) => {
  await ctx.step(charge, 990);
  await ctx.sleep("1d");
  return ctx.step(ship, item);
});
// end changing-code/before

// begin changing-code/patch
export const patched = workflow("order", async (ctx, item: string) => {
  await ctx.step(charge, 990);
  if (ctx.patched("receipt")) await ctx.step(notify, "paid");
  await ctx.sleep("1d");
  return ctx.step(ship, item);
});
// end changing-code/patch

export const retired = workflow("order", async (ctx, item: string) => {
  await ctx.step(charge, 990);
  // begin changing-code/retire
  ctx.patchRetired("receipt");
  await ctx.step(notify, "paid");
  // end changing-code/retire
  await ctx.sleep("1d");
  return ctx.step(ship, item);
});

// begin changing-code/version
export const order2 = workflow(
  "order",
  async (ctx, item: string) => {
    const receipt = await ctx.step(ship, item);
    await ctx.step(charge, 990);
    return receipt;
  },
  { version: "2", stopOnCancel: true },
);

export function openEngine(dir: string): Promise<Engine> {
  return Engine.open({ dir, workflows: [order1, order2], deployCheck: true });
}
// end changing-code/version

// begin changing-code/rename
const chargeCard = step("charge", (cents: number) => `payment-${cents}`);
// end changing-code/rename

export const renamed = workflow("order", async (ctx, item: string) => {
  await ctx.step(chargeCard, 990);
  await ctx.sleep("1d");
  return ctx.step(ship, item);
});
