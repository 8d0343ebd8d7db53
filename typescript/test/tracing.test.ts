/** OpenTelemetry: a run continues its caller's trace, and so do the spans inside its steps. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { type TestContext, test } from "node:test";
import { context, propagation, trace } from "@opentelemetry/api";
import { AsyncLocalStorageContextManager } from "@opentelemetry/context-async-hooks";
import {
  CompositePropagator,
  W3CBaggagePropagator,
  W3CTraceContextPropagator,
} from "@opentelemetry/core";
import { type ReadableSpan, TracerProvider } from "@opentelemetry/sdk-trace";
import { Client, Engine, StepWorker, step, workflow } from "fusee";
import { freePort, userToken } from "./support.js";

trace.setGlobalTracerProvider(new TracerProvider());
context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable());
const propagators = [new W3CTraceContextPropagator(), new W3CBaggagePropagator()];
propagation.setGlobalPropagator(new CompositePropagator({ propagators }));
const tracer = trace.getTracer("shop");

const query = step("query", async (_: void, s) => {
  await null;
  const parent = (tracer.startSpan("query") as unknown as ReadableSpan).parentSpanContext;
  return {
    traceId: parent?.traceId,
    parentId: parent?.spanId,
    givenId: s.trace.traceparent?.split("-")[2],
    tenant: propagation.getActiveBaggage()?.getEntry("tenant")?.value,
  };
});
const job = workflow("job", async (ctx) => [
  await ctx.step(query),
  await ctx.step(query, undefined, { pool: "node" }),
  await ctx.step(query, undefined, { pool: "served" }),
]);

async function open(t: TestContext): Promise<Client[]> {
  const api = `127.0.0.1:${await freePort()}`;
  const engine = await Engine.open({ dir: ":memory:", workflows: [job], settings: { api } });
  const worker = StepWorker.start({ url: `http://${api}`, pool: "node", steps: [query] });
  t.after(() => worker.close().then(() => engine.close()));
  await engine.serve({ pools: ["served"], steps: [query] });
  return [engine, Client.connect({ url: `http://${api}`, token: userToken() })];
}

/** Runs the job in a new trace, and returns the caller's span and what the steps have seen. */
async function traced(client: Client, tenant: string) {
  const span = tracer.startSpan("request");
  const baggage = propagation.createBaggage({ tenant: { value: tenant } });
  const active = propagation.setBaggage(trace.setSpan(context.active(), span), baggage);
  const caller = span.spanContext();
  return { caller, seen: await context.with(active, () => client.run(job, caller.traceId)) };
}

test("spans inside steps belong to the trace of their run's caller", async (t) => {
  const clients = await open(t);
  const runs = [...clients, ...clients].map(async (client, index) => {
    const { caller, seen } = await traced(client, `é${index}`);
    const [traceId, parentId] = [caller.traceId, caller.spanId];
    const expected = { traceId, parentId, givenId: parentId, tenant: `é${index}` };
    assert.deepEqual(seen, [expected, expected, expected]);
  });
  await Promise.all(runs);

  const client = clients[1] as Client;
  const large = await traced(client, "x".repeat(4050));
  assert.equal(large.seen[0]?.traceId, large.caller.traceId);
  assert.equal(large.seen[0]?.tenant, undefined);
  for (const { traceId } of await client.run(job, "untraced")) assert.equal(traceId, undefined);
});

test("where the host exports, they are children of their step's span", async (t) => {
  const collector = createServer((request, response) => request.resume() && response.end());
  await once(collector.listen(0, "127.0.0.1"), "listening");
  const { port } = collector.address() as AddressInfo;
  process.env.OTEL_EXPORTER_OTLP_ENDPOINT = `http://127.0.0.1:${port}`;
  const [engine] = await open(t);
  t.after(() => collector.close().closeAllConnections());

  const { caller, seen } = await traced(engine as Client, "a");

  for (const { traceId, parentId, givenId } of seen) {
    assert.deepEqual([traceId, parentId], [caller.traceId, givenId]);
  }
  assert.equal(new Set([caller.spanId, ...seen.map(({ parentId }) => parentId)]).size, 4);
});
