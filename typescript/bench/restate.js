/** Restate on one node, with a plain service in this process behind Node's HTTP/2 server. */

import { once } from "node:events";
import { Agent, request } from "node:http";
import { createServer } from "node:http2";
import { createRequire } from "node:module";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { advanceWith, passOrder } from "./order.js";

const START_ATTEMPTS = 400;
const agent = new Agent({ keepAlive: true, maxFreeSockets: Infinity });

/** Sends JSON and returns the answer. This costs less CPU than Restate's client, which uses `fetch`. */
async function post(url, document) {
  const headers = { "content-type": "application/json" };
  const sent = request(url, { method: "POST", agent, headers }).end(JSON.stringify(document));
  const [response] = await once(sent, "response");
  const body = await text(response);
  if (response.statusCode >= 300) throw new Error(`POST ${url}: ${body}`);
  return JSON.parse(body);
}

async function untilReady(attempt) {
  for (let left = START_ATTEMPTS; ; left--) {
    try {
      return await attempt();
    } catch (error) {
      if (left === 0) throw error;
    }
    await sleep(100);
  }
}

/** Serves the handlers, and waits until `chain` takes `probe`. Returns a function that calls one. */
export async function serve({ cache, host, admin, ingress }, handlersOf, probe) {
  process.env.RESTATE_LOGGING = "ERROR"; // The SDK would log two lines for each run.
  const restate = createRequire(`${cache}/restate-node-sdk/`)("@restatedev/restate-sdk");
  const services = [restate.service({ name: "Bench", handlers: handlersOf(restate) })];
  const server = createServer(
    { maxSessionMemory: 1000 },
    restate.createEndpointHandler({ services }),
  );
  await once(server.listen(0, host), "listening");
  const uri = `http://${host}:${server.address().port}`;
  const call = (name, input) => post(`${ingress}/Bench/${name}`, input);
  await untilReady(() => post(`${admin}/deployments`, { uri }));
  await untilReady(() => call("chain", probe));
  return call;
}

export async function start(settings, countDown) {
  const chain = async (ctx, first) => {
    let steps = 0;
    for (let left = first; left > 0; steps++) {
      left = await ctx.run("count_down", () => countDown(left));
    }
    return steps;
  };
  const advance = advanceWith(countDown);
  const orders = (ctx, size) =>
    passOrder(size, (order) => ctx.run("advance", () => advance(order)));
  const call = await serve(settings, () => ({ chain, orders }), 1);
  return {
    run: (_id, steps) => call("chain", steps),
    runOrder: (_id, size) => call("orders", size),
  };
}
