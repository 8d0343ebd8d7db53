/** Small steps that several pages call. Each prints the effect that a real one would have. */

import { step } from "fusee";

export const charge = step("charge", (cents: number) => {
  console.log(`charging ${cents}`);
  return `payment-${cents}`;
});

export const ship = step("ship", (item: string) => {
  if (item === "piano") throw new Error("too heavy");
  return `shipped ${item}`;
});

export const refund = step("refund", (payment: string) => console.log(`refunding ${payment}`));
export const reserve = step("reserve", (item: string) => console.log(`reserving ${item}`));
export const release = step("release", (item: string) => console.log(`releasing ${item}`));
export const price = step("price", (item: string) => 100 * item.length);
export const notify = step("notify", (text: string) => console.log(text));
