/** Long waits over HTTP, against a server that plays an engine behind a proxy. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { type TestContext, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { Client, stream, update } from "fusee";
import { all } from "./support.js";

type Reply = (response: ServerResponse) => unknown;

const RETRY_MS = 100;
const json =
  (status: number, body: object): Reply =>
  (response) =>
    response.writeHead(status).end(JSON.stringify(body));
/** A wait that outlasts `retrySeconds` before it fails. */
const late =
  (reply: Reply): Reply =>
  (response) =>
    sleep(RETRY_MS + 1).then(() => reply(response));
const broken: Reply = (response) => response.destroy();
const proxyTimeout: Reply = (response) => response.writeHead(504).end("<html>");
const unended = json(504, { error: { type: "OutcomeUnknown", message: "it has not ended yet" } });
const running = json(200, { status: "running", error: null });

/** Returns a run whose requests get the replies in order, and the queries of those requests. */
async function scripted(t: TestContext, replies: Reply[]) {
  const queries: URLSearchParams[] = [];
  const keys = new Set<unknown>();
  const server = createServer((request, response) => {
    queries.push(new URLSearchParams(request.url?.split("?")[1]));
    if (request.method === "POST") keys.add(request.headers["idempotency-key"]);
    (replies.shift() ?? proxyTimeout)(response);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  return { run: Client.connect({ url, retrySeconds: RETRY_MS / 1000 }).get("a"), queries, keys };
}

test("each outage of a wait for a result has its own retrySeconds", async (t) => {
  const outages = [broken, proxyTimeout, broken].flatMap((reply) => [late(reply), running]);
  const done = json(200, { status: "completed", result: 7 });
  const { run, queries } = await scripted(t, [...outages, done]);

  assert.equal(await run.result(), 7);

  const waits = queries.map((query) => query.get("wait"));
  assert.deepEqual(waits, ["45s", "1s", "45s", "1s", "45s", "1s", "45s"]);
});

test("an update outlasts outages before and after its acceptance, under one key", async (t) => {
  const outages = [broken, proxyTimeout, broken].flatMap((reply) => [late(reply), unended]);
  const accepted = json(200, { update_id: "u", ordinal: 1 });
  const replies = [...outages, accepted, late(proxyTimeout), unended, json(200, { result: 7 })];
  const { run, keys } = await scripted(t, replies);

  assert.equal(await run.update(update<void, number>("add")), 7);
  assert.equal(keys.size, 1);
});

test("a stream resumes after each outage", async (t) => {
  const cutAfter =
    (offset: number): Reply =>
    (response) =>
      response.write(`event: item\ndata: {"offset": ${offset}}\n\nevent: it`, () => {
        response.socket?.end();
      });
  const end: Reply = (response) => response.end("event: end\ndata: {}\n\n");
  const replies = [cutAfter(1), late(proxyTimeout), cutAfter(2), late(broken), end];
  const { run, queries } = await scripted(t, replies);

  const offsets = (await all(run.read(stream("items")))).map(({ offset }) => offset);

  assert.deepEqual(offsets, [1, 2]);
  assert.equal(queries.at(-1)?.get("after"), "2");
});

test("a proxy that never reaches an engine ends a wait", async (t) => {
  const { run } = await scripted(t, []);
  const error = { name: "EngineError", message: /no engine answers .*status 504/ };
  await assert.rejects(run.result(), error);
  await assert.rejects(run.getUpdate(update("add"), "u").result(), error);
  await assert.rejects(run.update(update<void, void>("add")), { name: "OutcomeUnknown" });
});
