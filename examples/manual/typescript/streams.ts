import { type Client, type StreamEvent, step, stream, voids, workflow } from "fusee";
import { charge } from "./services.js";

let questions = 0;

/** Stands for a language model, whose first answer breaks off. */
async function* askModel(question: string): AsyncGenerator<string> {
  yield "Take ";
  if (++questions === 1) throw new Error(`no answer to ${question}`);
  yield "the train.";
}

// begin streams/write
const progress = stream<string>("progress");

export const booking = workflow("booking", async (ctx) => {
  ctx.write(progress, "charging");
  await ctx.step(charge, 990);
  ctx.write(progress, "booked");
});
// end streams/write

export async function follow(engine: Client) {
  // begin streams/read
  for await (const event of engine.get(booking, "booking-1").read(progress)) {
    if (event.type === "item") console.log(event.value);
  }
  // end streams/read
}

export async function showLatest(engine: Client) {
  // begin streams/latest
  console.log(await engine.get(booking, "booking-1").latest(progress));
  // end streams/latest
}

// begin streams/step
const tokens = stream<string>("tokens");

const answer = step("answer", async (question: string, s) => {
  for await (const token of askModel(question)) await s.write(tokens, token);
});

export const chat = workflow("chat", (ctx, question: string) =>
  ctx.step(answer, question, { retry: { attempts: 3 } }),
);
// end streams/step

// begin streams/restarts
export async function readAnswer(engine: Client): Promise<string> {
  let items: (StreamEvent<string> & { type: "item" })[] = [];
  for await (const event of engine.get(chat, "chat-1").read(tokens)) {
    if (event.type === "restart") items = items.filter((item) => !voids(event, item));
    else items.push(event);
  }
  return items.map((item) => item.value).join("");
}
// end streams/restarts
