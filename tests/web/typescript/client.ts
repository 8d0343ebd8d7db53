// Drives one cart through the HTTP API, with types that are generated from its OpenAPI document.
import createClient from "openapi-fetch";
import type { paths } from "./fusee.js";

declare const process: { argv: string[] };

const fusee = createClient<paths>({ baseUrl: process.argv[2] });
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
  ]),
);
