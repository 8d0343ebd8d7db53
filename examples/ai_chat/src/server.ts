/** Serves the page, takes questions, and sends each chat's stream as server-sent events. */

import { once } from "node:events";
import { readFile } from "node:fs/promises";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import { Engine, RunNotFound } from "fusee";
import { chat, question, transcript } from "./chat.js";

const QUESTION_BYTES_MAX = 8000;
const FILES: Record<string, [name: string, type: string]> = {
  "/": ["index.html", "text/html; charset=utf-8"],
  "/chat.js": ["chat.js", "text/javascript"],
};
const ROUTE = /^(GET|PUT) \/chats\/([\w-]{1,64})(\/events|\/questions\/[\w-]{1,64})?$/;

const dir = process.env.FUSEE_DIR ?? ".fusee";
const engine = await Engine.open({ dir, workflows: [chat] });

async function sendEvents(id: string, request: IncomingMessage, response: ServerResponse) {
  // A browser that reconnects names the last event that it has.
  const last = String(request.headers["last-event-id"]);
  const after = /^\d{1,15}$/.test(last) ? Number(last) : undefined;
  const run = engine.get(id);
  await run.describe(); // An unknown chat gets its 404 before the events begin.
  const closed = new AbortController();
  const { signal } = closed;
  response.on("close", () => closed.abort());
  response.writeHead(200, { "content-type": "text/event-stream" }).write("retry: 500\n\n");
  for await (const event of run.read(transcript, { after, signal })) {
    const hasRoom = response.write(`id: ${event.offset}\ndata: ${JSON.stringify(event)}\n\n`);
    if (!hasRoom) await once(response, "drain", { signal });
  }
  response.end("event: end\ndata:\n\n");
}

/** The page repeats a PUT until it gets an answer, so each is safe to repeat. */
async function handle(request: IncomingMessage, response: ServerResponse): Promise<unknown> {
  const file = request.method === "GET" && FILES[request.url ?? ""];
  if (file) {
    const content = await readFile(new URL(`../page/${file[0]}`, import.meta.url));
    return response.writeHead(200, { "content-type": file[1] }).end(content);
  }
  const [, method, id = "", rest] = ROUTE.exec(`${request.method} ${request.url}`) ?? [];
  if (method === "GET" && rest === "/events") return sendEvents(id, request, response);
  if (method !== "PUT" || rest === "/events") return response.writeHead(404).end("No such page.");
  if (rest) {
    const bytes = Number(request.headers["content-length"]);
    if (!(bytes > 0 && bytes <= QUESTION_BYTES_MAX)) {
      return response.writeHead(400).end(`Send a question of 1 to ${QUESTION_BYTES_MAX} bytes.`);
    }
    await engine.get(id).signal(question, await text(request), { signalId: rest });
  } else {
    await engine.start(chat, id, [], { onConflict: "use_existing" });
  }
  return response.writeHead(204).end();
}

const server = createServer((request, response) =>
  handle(request, response).catch((error) => {
    if (response.headersSent) response.destroy();
    else if (error instanceof RunNotFound) response.writeHead(404).end("No such chat.");
    else response.writeHead(503).end(String(error));
  }),
);
await once(server.listen(Number(process.env.PORT ?? 3000), "127.0.0.1"), "listening");
console.log(`Open http://127.0.0.1:${(server.address() as AddressInfo).port}`);
console.log(`During an answer, run "kill -9 ${process.pid}", and start the server again.`);
await engine.stopped; // Ends the process if the host dies.
