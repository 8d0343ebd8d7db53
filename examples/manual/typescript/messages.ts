import {
  type Client,
  type Completion,
  query,
  signal,
  UpdateRejected,
  update,
  workflow,
} from "fusee";
import { reserve } from "./services.js";

// begin messages/wait
export const approved = signal<boolean>("approved");

export const expense = workflow("expense", async (ctx) => {
  const answer = await ctx.waitFor(approved, { timeout: "3d" });
  if (answer === undefined) return "expired";
  return answer ? "paid" : "rejected";
});
// end messages/wait

export async function approve(engine: Client) {
  // begin messages/send
  await engine.get(expense, "expense-1").signal(approved, true, { signalId: "click-1" });
  // end messages/send
}

// begin messages/handler
const added = signal<string>("added");

export const batch = workflow("batch", async (ctx) => {
  const items: string[] = [];
  ctx.onSignal(added, (item) => items.push(item));
  await ctx.condition(() => items.length >= 3);
  return items;
});
// end messages/handler

export async function add(engine: Client, item: string) {
  // begin messages/with-start
  await engine.signalWithStart(batch, "batch-1", undefined, added, item, { reuse: "allow" });
  // end messages/with-start
}

// begin messages/query
const stage = query<void, string>("stage");

export const delivery = workflow("delivery", async (ctx) => {
  let current = "on its way";
  ctx.onQuery(stage, () => current);
  await ctx.sleep("2d");
  current = "delivered";
});

export function track(engine: Client): Promise<string> {
  return engine.get(delivery, "delivery-1").query(stage);
}
// end messages/query

// begin messages/update
const addItem = update<string, number>("addItem");

export const cart = workflow("cart", async (ctx) => {
  const items: string[] = [];
  ctx.onUpdate(addItem, {
    validate(item) {
      if (!item) throw new Error("name an item");
    },
    async handle(item) {
      await ctx.step(reserve, item);
      return items.push(item);
    },
  });
  await ctx.sleep("1h");
  await ctx.condition(() => !ctx.runningUpdates);
  return items;
});

export async function addToCart(engine: Client, item: string): Promise<string> {
  try {
    return `${await engine.get(cart, "cart-1").update(addItem, item)} in the cart`;
  } catch (error) {
    if (error instanceof UpdateRejected) return "rejected";
    throw error;
  }
}
// end messages/update

// begin messages/token
function ask({ token }: Completion) {
  console.log(`https://shop.example/confirm/${token}`); // A real application sends a mail.
}

export const signup = workflow("signup", (ctx) =>
  ctx.awaitCompletion<boolean>("confirmation", ask, { timeout: "3d" }),
);

export async function confirm(engine: Client, token: string) {
  await engine.complete(token, true);
}
// end messages/token
