/** The model: any OpenAI-compatible server, or by default a script that needs no API key. */

import { setTimeout as sleep } from "node:timers/promises";
import { createOpenAICompatible } from "@ai-sdk/openai-compatible";

const WORD_MS = 150;
const { CHAT_MODEL_URL, CHAT_MODEL, CHAT_API_KEY } = process.env;

function event(delta: object, finish_reason?: string): Uint8Array {
  const data = { choices: [{ index: 0, delta, finish_reason }] };
  return Buffer.from(`data: ${JSON.stringify(data)}\n\n`);
}

/** Calls the tool, and then answers slowly enough that you can kill the server meanwhile. */
async function* script(last: { role: string; content: string }): AsyncGenerator<Uint8Array> {
  if (last.role !== "tool") {
    const city = /\bin (\p{Lu}\p{L}+)/u.exec(last.content)?.[1] ?? "Bergen";
    const call = { name: "weather", arguments: JSON.stringify({ city }) };
    const tool_calls = [{ index: 0, id: crypto.randomUUID(), type: "function", function: call }];
    yield event({ tool_calls }, "tool_calls");
    return;
  }
  const answer =
    `${last.content}, so take an umbrella. A script writes this answer word by word. Kill the` +
    " server now, and start it again: the answer begins anew, and the temperature stays the same," +
    " because the tool does not run twice.";
  for (const content of answer.split(/(?<= )/)) {
    await sleep(WORD_MS);
    yield event({ content });
  }
  yield event({}, "stop");
}

const scriptedFetch: typeof fetch = async (_, request) =>
  new Response(script(JSON.parse(String(request?.body)).messages.at(-1)));

if (CHAT_MODEL_URL && !(URL.canParse(CHAT_MODEL_URL) && CHAT_MODEL)) {
  throw new Error("set CHAT_MODEL_URL to a URL, and CHAT_MODEL to the name of a model there");
}

export const model = createOpenAICompatible(
  CHAT_MODEL_URL
    ? { name: "chat", baseURL: CHAT_MODEL_URL, apiKey: CHAT_API_KEY }
    : { name: "script", baseURL: "http://127.0.0.1/unused", fetch: scriptedFetch },
)(CHAT_MODEL || "script");
