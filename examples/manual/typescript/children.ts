import { WorkflowFailed, workflow } from "fusee";
import { approved, expense } from "./messages.js";
import { ship } from "./services.js";
import { trial } from "./timers.js";

// begin children/call
export const parcel = workflow("parcel", (ctx, item: string) => ctx.step(ship, item));

export const order = workflow("order", async (ctx, item: string) => {
  return await ctx.child(parcel, `${ctx.id}-parcel`, item);
});
// end children/call

// begin children/many
export const largeOrder = workflow("largeOrder", (ctx, items: string[]) => {
  const parcels = items.map((item, n) =>
    ctx.child(parcel, `${ctx.id}-${n}`, item).catch((error) => {
      if (error instanceof WorkflowFailed) return "failed";
      throw error;
    }),
  );
  return Promise.all(parcels);
});
// end children/many

// begin children/signal
export const trip = workflow("trip", async (ctx) => {
  const child = ctx.child(expense, `${ctx.id}-expense`);
  await child.signal(approved, true);
  return await child;
});
// end children/signal

// begin children/abandon
export const register = workflow("register", async (ctx) => {
  const detached = { closePolicy: "abandon", onCancel: "abandon" } as const;
  await ctx.child(trial, `${ctx.id}-trial`, undefined, detached).started();
});
// end children/abandon

// begin children/external
export const audit = workflow("audit", async (ctx, expenseId: string) => {
  await ctx.external(expenseId).signal(approved, false);
});
// end children/external
