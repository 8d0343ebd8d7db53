/** What workflow code can read of the responses that axios and Stripe's client attach to values. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { after, test } from "node:test";
import axios, { AxiosError } from "axios";
import { type Context, Engine, registerError, workflow } from "fusee";
import Stripe from "stripe";

const HEADERS = { "request-id": "req_1", "retry-after": "7", "set-cookie": "id=canary" };
const server = createServer(({ url }, response) => {
  const isPaid = url?.endsWith("paid");
  response.writeHead(isPaid ? 200 : 402, { ...HEADERS, "content-type": "application/json" });
  response.end(JSON.stringify(isPaid ? { id: "paid" } : { error: { message: "refused" } }));
});
await once(server.listen(0, "127.0.0.1"), "listening");
after(() => server.close().closeAllConnections());
const { port } = server.address() as AddressInfo;
const stripe = new Stripe("sk_test_canary", {
  host: "127.0.0.1",
  port,
  protocol: "http",
  telemetry: false,
});

/** Returns a workflow's result or the reason of its hold, and checks that no credential is stored. */
async function outcomeOf(code: (ctx: Context<unknown>) => Promise<unknown>): Promise<unknown> {
  const flow = workflow("flow", code, { stopOnCancel: true });
  await using engine = await Engine.open({ dir: ":memory:", workflows: [flow] });
  const run = await engine.start(flow, "a", undefined);
  for (;;) {
    const { held, status } = await run.describe();
    if (!held && status === "running") continue;
    assert.doesNotMatch(JSON.stringify(await run.journal()), /canary/);
    return held ?? (await run.result());
  }
}

const intent = (ctx: Context<unknown>, id: string) =>
  ctx.step("intent", () => stripe.paymentIntents.retrieve(id));

test("the response of a result and of an error of Stripe's client", async () => {
  const outcome = await outcomeOf(async (ctx) => {
    const { raw, headers } = await intent(ctx, "refused").catch((error) => error);
    return [
      raw.message,
      headers["retry-after"],
      (await intent(ctx, "paid")).lastResponse.requestId,
    ];
  });
  assert.deepEqual(outcome, ["refused", "7", "req_1"]);
});

test("the response of an error of axios, whether or not its class is registered", async () => {
  const options = { proxy: false, headers: { "x-account": "canary" } } as const;
  const failure = (ctx: Context<unknown>) =>
    ctx.step("get", () => axios.get(`http://127.0.0.1:${port}`, options)).catch((error) => error);
  for (const isRegistered of [false, true]) {
    if (isRegistered) registerError(AxiosError, "AxiosError");
    const outcome = await outcomeOf(async (ctx) => {
      const { status, headers, data } = (await failure(ctx)).response;
      return [status, headers["retry-after"], data.error.message];
    });
    assert.deepEqual(outcome, [402, "7", "refused"]);
    const held = await outcomeOf(async (ctx) => (await failure(ctx)).response.config);
    assert.equal(held, "diagnostic:inexact-error-copy");
  }
});
