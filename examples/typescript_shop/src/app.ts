/** The shop's routes. Each is safe to repeat, on any replica. */

import Fastify, { type FastifyInstance } from "fastify";
import { type Engine, EngineError, RunNotFound, WorkflowFinished } from "fusee";
import { checkout, type Order, PRICES, RATES, review } from "./checkout.js";

const orderSchema = {
  type: "object",
  required: ["id", "sku", "qty", "currency"],
  additionalProperties: false,
  properties: {
    id: { type: "string", pattern: "^[\\w-]{1,64}$" },
    sku: { enum: Object.keys(PRICES) },
    qty: { type: "integer", minimum: 1, maximum: 1000 },
    currency: { enum: Object.keys(RATES) },
  },
};

const reviewSchema = {
  type: "object",
  required: ["agrees"],
  properties: { agrees: { type: "boolean" } },
};

export function createApp(engine: Engine): FastifyInstance {
  const app = Fastify({ logger: { level: "warn" } });

  // The answer comes once the order is on disk, in a group on a majority of the disks.
  app.post<{ Body: Order }>(
    "/orders",
    { schema: { body: orderSchema } },
    async (request, reply) => {
      const { id } = request.body;
      const run = await engine.start(checkout, id, request.body, { requestId: id });
      if (run.inputDiffers)
        return reply.code(409).send({ error: `another order has the ID ${id}` });
      return reply.code(202).send({ order: id });
    },
  );

  app.post<{ Params: { id: string }; Body: { agrees: boolean } }>(
    "/orders/:id/review",
    { schema: { body: reviewSchema } },
    async ({ params, body }) => {
      try {
        await engine.get(checkout, params.id).signal(review, body.agrees, { signalId: "review" });
        return { taken: true };
      } catch (error) {
        if (error instanceof WorkflowFinished) return { taken: false };
        throw error;
      }
    },
  );

  // Waits for the receipt, until the customer hangs up.
  app.get<{ Params: { id: string } }>("/orders/:id", ({ params }, reply) => {
    const hangUp = new AbortController();
    reply.raw.once("close", () => hangUp.abort());
    return engine.get(checkout, params.id).result({ signal: hangUp.signal });
  });

  app.get("/status", () => ({ hostPid: engine.hostPid }));

  app.setErrorHandler((error, _request, reply) => {
    // The engine is closing, or its group has no quorum. The customer should try another replica.
    if (error instanceof EngineError) return reply.code(503).send({ error: String(error) });
    if (error instanceof RunNotFound) return reply.code(404).send({ error: "no such order" });
    if (reply.raw.destroyed) return reply.send(); // The customer has hung up.
    throw error;
  });

  return app;
}
