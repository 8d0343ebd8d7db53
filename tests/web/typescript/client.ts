// Drives one cart through the HTTP API, with types that are generated from its OpenAPI document.
import createClient from "openapi-fetch";
import type { paths } from "./fusee.js";

declare const process: { argv: string[]; env: Record<string, string> };

const fusee = createClient<paths>({
  baseUrl: process.argv[2],
  headers: { Authorization: `Bearer ${process.env.API_TOKEN}` },
});
const id = "eu/cart 7";
const tea = { sku: "tea", price: "9.90" };

const started = await fusee.POST("/runs", {
  params: { header: { "Idempotency-Key": "start-7" } },
  body: { id, workflow: "cart", input: { first: tea } },
});
const added = await fusee.POST("/runs/{id}/updates/{name}", {
  params: { path: { id, name: "add" } },
  body: tea,
});
const listed = await fusee.GET("/runs", { params: { query: { query: "status = 'running'" } } });
const described = await fusee.GET("/runs/{id}", { params: { path: { id } } });
await fusee.POST("/runs/{id}/signals/{name}", { params: { path: { id, name: "paid" } }, body: true });
const ended = await fusee.GET("/runs/{id}/result", {
  params: { path: { id }, query: { wait: "5m" } },
});
const late = await fusee.POST("/runs/{id}/cancel", { params: { path: { id } } });

// The routes that name a workflow or a message have the application's types.
const run = { params: { path: { id: "typed" } } };
await fusee.POST("/workflows/cart/runs", {
  body: { id: "typed", input: { first: tea }, search: { Shop: "eu" }, update: { name: "add", value: tea } },
});
const count: number | undefined = (await fusee.POST("/runs/{id}/updates/add", { ...run, body: tea })).data?.result;
const skus: string[] | undefined = (await fusee.POST("/runs/{id}/queries/contents", run)).data?.result.map(
  (item) => item.sku,
);
await fusee.POST("/runs/{id}/pause", { ...run, body: { reason: "look" } });
await fusee.POST("/runs/{id}/signals/paid", { ...run, body: true });
await fusee.POST("/runs/{id}/resume", run);
const total: string | null | undefined = (
  await fusee.GET("/workflows/cart/runs/{id}/result", { params: { ...run.params, query: { wait: "5m" } } })
).data?.result;
const scheduled = await fusee.PUT("/schedules/{name}", {
  params: { path: { name: "leap" } },
  body: { when: { cron: "0 3 29 2 *" }, workflow: "approval" },
});

export async function mistyped() {
  // @ts-expect-error: the workflow needs its argument.
  await fusee.POST("/workflows/cart/runs", { body: { id } });
  // @ts-expect-error: an item needs a price.
  await fusee.POST("/workflows/cart/runs", { body: { id, input: { first: { sku: "tea" } } } });
  // @ts-expect-error: the signal of a start is a boolean too.
  await fusee.POST("/workflows/approval/runs", { body: { id, signal: { name: "paid", value: 1 } } });
  // @ts-expect-error: the signal is a boolean.
  await fusee.POST("/runs/{id}/signals/paid", { ...run, body: "yes" });
  // @ts-expect-error: the update returns a number.
  const text: string | undefined = (await fusee.POST("/runs/{id}/updates/add", { ...run, body: tea })).data?.result;
  return text;
}

export function misspelt() {
  // @ts-expect-error: the generated types know the policies.
  return fusee.POST("/runs", { body: { id, workflow: "cart", reuse: "always" } });
}

console.log(
  JSON.stringify([
    started.data?.ordinal,
    added.data?.result,
    listed.data?.runs.map((run) => run.id),
    described.data?.status,
    ended.data?.result,
    late.error?.error.type,
    [count, skus, total, scheduled.data?.created],
  ]),
);
