// begin replicas/program
import { Engine, signal, step, workflow } from "fusee";

const approved = signal<boolean>("approved");

const charge = step("charge", (cents: number) => {
  console.log(`charging ${cents}`);
  return "payment-1";
});

const checkout = workflow(
  "checkout",
  async (ctx) => {
    const payment = await ctx.step(charge, 990);
    return (await ctx.waitFor(approved)) ? payment : "rejected";
  },
  { stopOnCancel: true },
);

const engine = await Engine.open({ workflows: [checkout] }); // SIGTERM closes it.
await engine.stopped; // A real application serves its requests here.
// end replicas/program
