/** An OpenAI-compatible server on loopback, for the real provider package. */

import { createHash } from "node:crypto";
import { once } from "node:events";
import { createServer, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { json } from "node:stream/consumers";
import type { TestContext } from "node:test";
import { createOpenAICompatible } from "@ai-sdk/openai-compatible";

export interface ChatRequest {
  messages: { role: string; content: unknown; tool_calls?: unknown[] }[];
  stream?: boolean;
  response_format?: unknown;
}

/** Answers a request in place of the plan, if it returns true. */
export type Override = (response: ServerResponse, count: number) => unknown;
export type PlannedCall = [tool: string, input: object];

/** Returns a prompt that makes the server call these tools in each turn, and then answer. */
export const plan = (...turns: PlannedCall[][]) => `PLAN ${JSON.stringify(turns)}`;

export const modelAt = (baseURL: string, fetch?: typeof globalThis.fetch) =>
  createOpenAICompatible({
    name: "stub",
    baseURL,
    apiKey: "dummy",
    supportsStructuredOutputs: true,
    fetch,
  })("stub");

const event = (data: object) => `data: ${JSON.stringify(data)}\n\n`;
export const chunk = (delta: object) => event({ choices: [{ index: 0, delta }] });
export const lastChunk = (finish_reason = "stop") =>
  event({ choices: [{ index: 0, delta: {}, finish_reason }], usage: USAGE });
const USAGE = { prompt_tokens: 3, completion_tokens: 2, total_tokens: 5 };

/** The final answer has a hash of the conversation, so any difference in that changes the result. */
function answer({ messages, stream, response_format }: ChatRequest, response: ServerResponse) {
  const first = messages.map(({ content }) => String(content)).find((one) => /^PLAN /.test(one));
  const turns: PlannedCall[][] = JSON.parse(first?.slice(5) ?? "[]");
  const turn = messages.filter((one) => one.tool_calls).length;
  const tool_calls = turns[turn]?.map(([name, input], index) => ({
    index,
    id: `call-${index}`, // Like some real servers, this one uses an ID again in each turn.
    type: "function",
    function: { name, arguments: JSON.stringify(input) },
  }));
  const hash = createHash("sha256").update(JSON.stringify(messages)).digest("hex").slice(0, 8);
  const text = response_format ? JSON.stringify({ hash }) : `the answer is ${hash}`;
  const finish_reason = tool_calls ? "tool_calls" : "stop";
  if (stream) {
    const deltas = tool_calls ? [{ tool_calls }] : [...text].map((content) => ({ content }));
    response.end(deltas.map(chunk).join("") + lastChunk(finish_reason));
  } else {
    const message = { role: "assistant", content: tool_calls ? "" : text, tool_calls };
    response.end(JSON.stringify({ choices: [{ index: 0, message, finish_reason }], usage: USAGE }));
  }
}

/** Serves until the test ends. A GET request returns a file. */
export async function modelServer(t: TestContext, override?: Override) {
  const requests: ChatRequest[] = [];
  const server = createServer(async (request, response) => {
    response.setHeader("connection", "close");
    if (request.method === "GET") return response.setHeader("content-type", "image/png").end("png");
    const body = (await json(request).catch(() => undefined)) as ChatRequest | undefined;
    if (!body) return; // A test has killed the client.
    requests.push(body);
    if (!(await override?.(response, requests.length))) answer(body, response);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => void server.close().closeAllConnections());
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/v1`;
  return { url, requests, model: modelAt(url) };
}
