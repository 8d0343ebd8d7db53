import { NonRetryable, RetriesExhausted, registerError, step, workflow } from "fusee";
import { price, ship } from "./services.js";

/** Stands for the client of a payment service. It loses its first `outages` answers. */
export const bank = {
  outages: 0,
  payments: new Map<string, number>(),
  async charge(cents: number, { idempotencyKey }: { idempotencyKey: string }): Promise<string> {
    this.payments.set(idempotencyKey, cents);
    if (this.outages-- > 0) throw new Error("the bank does not answer");
    return `payment-${cents}`;
  },
};

// begin steps/key
const charge = step("charge", (cents: number, s) => bank.charge(cents, { idempotencyKey: s.key }));
// end steps/key

// begin steps/retry
export const pay = workflow("pay", async (ctx, cents: number) => {
  const retry = { attempts: 5, initial: "1s", max: "1m" };
  try {
    return await ctx.step(charge, cents, { retry, timeout: "30s" });
  } catch (error) {
    if (error instanceof RetriesExhausted) return "needs attention";
    throw error;
  }
});
// end steps/retry

// begin steps/errors
class Declined extends NonRetryable {}
registerError(Declined);

const authorize = step("authorize", (cents: number) => {
  if (cents > 50_000) throw new Declined("over the card's limit");
  return "authorized";
});

export const deposit = workflow("deposit", async (ctx, cents: number) => {
  try {
    return await ctx.step(authorize, cents, { retry: { attempts: 5 } });
  } catch (error) {
    if (error instanceof Declined) return "declined";
    throw error;
  }
});
// end steps/errors

// begin steps/parallel
export const total = workflow("total", async (ctx) => {
  const [tea, milk] = await Promise.all([ctx.step(price, "tea"), ctx.step(price, "milk")]);
  return tea + milk;
});
// end steps/parallel

// begin steps/map
export const shipAll = workflow("shipAll", (ctx, items: string[]) =>
  ctx.map(items, (item) => ctx.step(ship, item), { concurrency: 8 }),
);
// end steps/map

let isDown = true;

async function importPage(page: number) {
  if (page === 2 && isDown) {
    isDown = false;
    throw new Error("the database does not answer");
  }
  console.log(`importing ${page}`);
}

// begin steps/heartbeat
const importPages = step("importPages", async (count: number, s) => {
  for (let page = Number(s.details ?? 0); page < count; page++) {
    s.signal.throwIfAborted();
    await importPage(page);
    s.heartbeat(page + 1);
  }
  return count;
});

export const catalog = workflow("catalog", (ctx, count: number) =>
  ctx.step(importPages, count, { heartbeat: "30s", retry: { attempts: 3 } }),
);
// end steps/heartbeat
