/** The OpenAPI document has the schemas of an application's definitions. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { Engine, query, type Schema, signal, update, workflow } from "fusee";
import { z } from "zod";
import { authorization, freePort } from "./support.js";

test("the document has each schema that offers JSON Schema, without its defaults", async (t) => {
  const order = z.object({
    id: z.string().default(() => "drawn once"),
    default: z.boolean(),
    due: z.date(),
    euros: z.number().transform((euros) => euros * 100),
  });
  const validate = (value: unknown) => ({ value });
  const refusing = { "~standard": { validate, jsonSchema: { input: () => assert.fail() } } };
  const schemas: Record<string, Schema<unknown>> = {
    order,
    refusing,
    plain: { "~standard": { validate } },
    illFormed: z.string().describe("\ud800"),
  };
  const workflows = Object.entries(schemas).map(([name, schema]) =>
    workflow(name, async () => {}, { schema }),
  );
  for (const schema of [z.string(), z.string()]) signal("paid", { schema });
  for (const schema of [z.string(), z.number()]) query<unknown, void>("ambiguous", { schema });
  update("add", { schema: z.number() });
  const api = `127.0.0.1:${await freePort()}`;
  const engine = await Engine.open({ dir: ":memory:", workflows, settings: { api } });
  t.after(() => engine.close());

  const text = await (
    await fetch(`http://${api}/api/v1/openapi.json`, { headers: authorization() })
  ).text();

  const { paths } = JSON.parse(text);
  const typeOf = (route: string) =>
    paths[`/runs/{id}/${route}`]?.post.requestBody.content["application/json"].schema.type;
  assert.deepEqual(["signals/paid", "updates/add", "queries/ambiguous"].map(typeOf), [
    "string",
    "number",
    undefined,
  ]);
  const fields = {
    id: { type: "string" },
    default: { type: "boolean" },
    due: {},
    euros: { type: "number" },
  };
  assert.ok(text.includes(JSON.stringify(fields)));
});
