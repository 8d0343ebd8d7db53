// One process of the chat with the AI SDK. Its arguments are URL DIRECTORY AFTER QUESTION..., and
// its output is that of chat.py. Node evaluates this text in typescript/, to find the packages.

import { createOpenAICompatible } from "@ai-sdk/openai-compatible";
import { streamText } from "ai";
import { Engine, stream, voids, workflow } from "fusee";
import { durableModel } from "fusee/ai";

const [baseURL, dir, after, ...questions] = process.argv.slice(1);
const model = createOpenAICompatible({ name: "local", baseURL, apiKey: "dummy" })("small");
const tokens = stream("tokens");

const chat = workflow("chat", async (ctx, questions) => {
  const answers = [];
  const messages = [];
  for (const content of questions) {
    messages.push({ role: "user", content });
    const text = await streamText({ model: durableModel(ctx, model, { tokens }), messages }).text;
    messages.push({ role: "assistant", content: text });
    answers.push(text);
  }
  return answers;
});

const toData = ({ offset, position, value }) => ({ offset, position, text: value });

const engine = await Engine.open({ dir, workflows: [chat] });
try {
  const run = await engine.start(chat, "chat", questions, { requestId: "once" });
  for await (const entry of run.read(tokens, { after: Number(after), restarts: "all" })) {
    console.log(JSON.stringify(toData(entry)));
  }
  const answers = await run.result();
  const entries = [];
  for await (const entry of run.read(tokens, { restarts: "all" })) entries.push(entry);
  const restarts = entries.filter(({ type }) => type === "restart");
  const items = entries.filter(({ type }) => type === "item");
  const offsets = items.filter((item) => restarts.some((one) => voids(one, item))).map((item) => item.offset);
  console.log(JSON.stringify({ answers, stream: entries.map(toData), void: offsets }));
} finally {
  await engine.close();
}
