import { workflow } from "fusee";
import { notify, price } from "./services.js";

// begin replay/recorded-values
export const offer = workflow("offer", async (ctx, item: string) => {
  const code = ctx.uuid(); // or crypto.randomUUID()
  const year = ctx.now().getUTCFullYear(); // or new Date()
  let cents = await ctx.step(price, item); // not a query or a request
  if (ctx.random() < 0.5) cents -= 50; // or Math.random()
  const text = `offer ${year}/${code}: ${cents}`;
  await ctx.step(notify, text);
  return text;
});
// end replay/recorded-values

// begin replay/log
export const trial = workflow("trial", async (ctx) => {
  ctx.log.info("the trial has begun");
  await ctx.sleep("14d");
});
// end replay/log
