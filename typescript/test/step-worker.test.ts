/** A step worker behind a proxy that misbehaves, and with functions that block or take long. */

import assert from "node:assert/strict";
import { once } from "node:events";
import http from "node:http";
import type { AddressInfo } from "node:net";
import { buffer } from "node:stream/consumers";
import { type TestContext, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { Engine, StepWorker, step, workflow } from "fusee";
import { freePort, until } from "./support.js";

let action: () => unknown;
const act = step("act", async () => void (await action()), { pool: "node" });
const acting = workflow("acting", async (ctx, count: number) => {
  return (await Promise.all(Array.from({ length: count }, () => ctx.step(act)))).length;
});

type Intercept = (body: string, response: http.ServerResponse) => unknown;

/** Returns the URL of a proxy. It passes a request on unless `intercept` returns a true value. */
async function proxyTo(t: TestContext, url: string, intercept: Intercept): Promise<string> {
  const server = http.createServer(async (request, response) => {
    const body = String(await buffer(request).catch(() => ""));
    if (intercept(body, response)) return;
    const options = { method: "POST", headers: request.headers, agent: false };
    const sent = http.request(url + request.url, options, (answer) =>
      answer.pipe(response.writeHead(answer.statusCode as number)),
    );
    sent.on("error", () => response.destroy()).end(body);
    response.on("close", () => sent.destroy());
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

test("a step worker", async (t) => {
  const api = `127.0.0.1:${await freePort()}`;
  const url = `http://${api}`;
  const settings = { api, web: { step_lease: 3 } };
  const engine = await Engine.open({ dir: ":memory:", workflows: [acting], settings });
  t.after(() => engine.close());
  const options = { pool: "node", steps: [act] };

  await t.test("outlasts the pages of a proxy", async (t) => {
    const pages: [number, string][] = [];
    action = () => pages.push([404, "no"], [200, "{}"], [404, '{"error": {"message": "no"}}']);
    const proxy = await proxyTo(t, url, (_, response) => {
      const page = pages.shift();
      return page && response.writeHead(page[0]).end(page[1]);
    });
    await using worker = StepWorker.start({ ...options, url: proxy });
    assert.equal(await Promise.race([engine.run(acting, "pages", 1), worker.stopped]), 1);
  });

  await t.test("reports an outage, and goes on after it", async (t) => {
    const { mock } = t.mock.method(console, "warn", () => {});
    const isReported = () =>
      mock.calls.some((call) => /\[engine-unreachable\]$/.test(call.arguments[0]));
    action = () => {};
    const proxy = await proxyTo(t, url, (_, response) => !isReported() && response.destroy());
    await using worker = StepWorker.start({ ...options, url: proxy });
    await until(isReported);
    assert.equal(await Promise.race([engine.run(acting, "outage", 1), worker.stopped]), 1);
  });

  await t.test("ends at an address that has never been the API", async (t) => {
    const proxy = await proxyTo(t, url, (_, response) => response.writeHead(404).end());
    await assert.rejects(StepWorker.start({ ...options, url: proxy }).stopped, /not from Fusee/);
  });

  await t.test("leaves a replica that falls silent", { timeout: 60_000 }, async (t) => {
    let calls = 0;
    action = () => calls++;
    const proxy = await proxyTo(t, url, () => calls);
    await using _ = StepWorker.start({ ...options, url: [proxy, url] });
    assert.equal(await engine.run(acting, "silent", 1), 1);
  });

  await t.test("renews its leases between functions that block", async (t) => {
    let events = "";
    action = () => {
      events += "f";
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 200);
    };
    const proxy = await proxyTo(t, url, (body) => {
      if (JSON.parse(body || "{}").running?.length) events += "r";
    });
    const run = await engine.start(acting, "blocking", 3);
    await run.describe();
    await using _ = StepWorker.start({ ...options, url: proxy });
    await run.result();
    assert.match(events, /fr+f/);
  });

  await t.test("can drain without a limit", async () => {
    const events: string[] = [];
    action = async () => {
      events.push("begun");
      await sleep(500);
      events.push("ended");
    };
    const worker = StepWorker.start({ ...options, url, drainSeconds: Infinity });
    await engine.start(acting, "draining", 1);
    await until(() => events.length);
    await worker.close();
    assert.deepEqual(events, ["begun", "ended"]);
  });
});

test("a step worker keeps an absent input, and the small fields of a large error", async () => {
  const fail = (limit: number | void = 100) => {
    throw Object.assign(new Error("字".repeat(20_000)), { body: "x".repeat(40_000), limit });
  };
  const list = step<number | void>("list", fail, { pool: "node" });
  const listing = workflow("listing", (ctx) => ctx.step(list).catch((error) => ({ ...error })));
  const api = `127.0.0.1:${await freePort()}`;
  await using engine = await Engine.open({
    dir: ":memory:",
    workflows: [listing],
    settings: { api },
  });
  await using _ = StepWorker.start({ url: `http://${api}`, pool: "node", steps: [list] });
  assert.deepEqual(await engine.run(listing, "a"), { limit: 100 });
});
