/** The shop's workflow and its steps. */

import { type StepOptions, signal, step, workflow } from "fusee";
import { pay } from "./payments.js";

/** In euro cents. */
export const PRICES = {
  "tea-assam-250g": 990,
  "tea-gyokuro-100g": 2450,
  "tea-rooibos-250g": 720,
  "tea-sencha-200g": 1380,
  "pot-cast-iron-1l": 6400,
  "pot-glass-600ml": 2990,
  "cup-double-wall-2": 1800,
  "strainer-fine": 650,
};
export const RATES = { EUR: 1, CHF: 0.94, GBP: 0.86, SEK: 11.2, USD: 1.09 };

export interface Order {
  id: string;
  sku: keyof typeof PRICES;
  qty: number;
  currency: keyof typeof RATES;
}

export interface Receipt {
  charge: string;
  /** The payment service's ID for the capture or the refund. */
  settlement: string;
  shipped: boolean;
}

type Payment = { order: string; cents: number; currency: string };
type Settlement = { order: string; charge: string };

export const review = signal<boolean>("review");

/** Exchange rates move, so two quotes for one order differ. */
const price = step(
  "price",
  ({ id, sku, qty, currency }: Order): Payment => {
    const rate = RATES[currency] * (0.98 + 0.04 * Math.random());
    return { order: id, cents: Math.round(PRICES[sku] * qty * rate), currency };
  },
  { readOnly: true },
);

/** The payment service sometimes fails. A retry is safe, because it repeats the key. */
const retried: StepOptions = {
  retry: { attempts: 8, initial: "20ms", max: "300ms" },
  timeout: "5s",
};

const charge = step("charge", (payment: Payment, s) => pay("charge", payment, s), retried);
const ship = step("ship", (paid: Settlement, s) => pay("capture", paid, s), retried);
const refund = step("refund", (paid: Settlement, s) => pay("refund", paid, s), retried);

/** Charges an order, and then ships it if a reviewer approves in time, or else refunds it. */
export const checkout = workflow(
  "checkout",
  async (ctx, order: Order): Promise<Receipt> => {
    const payment = await ctx.step(price, order);
    // A cancellation must not leave an order charged, so it leads to a refund from here on.
    return ctx.shield(async () => {
      const paid = { order: order.id, charge: await ctx.step(charge, payment) };
      // A real shop would wait for days here, which costs no memory.
      const isApproved = (await ctx.waitFor(review, { timeout: "1s" })) ?? false;
      const shipped = isApproved && !ctx.signal.aborted;
      const settlement = await ctx.step(shipped ? ship : refund, paid);
      return { charge: paid.charge, settlement, shipped };
    });
  },
  { stopOnCancel: true },
);
