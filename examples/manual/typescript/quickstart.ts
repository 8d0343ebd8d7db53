// begin quickstart/program
import { Engine, step, workflow } from "fusee";

const charge = step("charge", (cents: number) => {
  console.log(`charging ${cents}`);
  return "payment-1";
});

const ship = step("ship", (payment: string) => `shipped, paid by ${payment}`);

// begin replay/workflow
const checkout = workflow(
  "checkout",
  async (ctx, cents: number) => {
    const payment = await ctx.step(charge, cents);
    await ctx.sleep("5s");
    return ctx.step(ship, payment);
  },
  { stopOnCancel: true },
);
// end replay/workflow

const engine = await Engine.open({ dir: "data", workflows: [checkout] });
console.log(await engine.run(checkout, "order-1", 990, { requestId: "click-1" }));
await engine.close();
// end quickstart/program
