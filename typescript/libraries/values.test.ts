/** The values of other libraries, as results of steps. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { test } from "node:test";
import { anyPack, TimestampSchema, timestampFromMs } from "@bufbuild/protobuf/wkt";
import { PrismaPg } from "@prisma/adapter-pg";
import { Prisma, PrismaClient } from "@prisma/client";
import { registerConverter, workflow } from "fusee";
import { simulate } from "fusee/testing";
import pg from "pg";
import postgres from "postgres";
import protobuf from "protobufjs";
import Stripe from "stripe";
import { DataSource, EntitySchema } from "typeorm";

const url = process.env.FUSEE_TEST_POSTGRESQL as string;
const ROW = `SELECT 9007199254740993 AS id, 19.90 AS total, '2030-01-02Z'::timestamptz AS at,
  '\\x00ff'::bytea AS bytes, '{"a": [1]}'::jsonb AS extra, ARRAY['a'] AS tags, null AS note`;
const TABLE = `CREATE TEMPORARY TABLE invoice AS ${ROW}`;

/** Checks that a workflow gets a value from a step, live and on replay. `view` selects what to compare. */
async function check<T>(value: T, view: (value: T) => unknown = (same) => same): Promise<void> {
  const seen: T[] = [];
  const flow = workflow("flow", async (ctx) => {
    seen.push((await ctx.step("load", () => value)) as T);
  });
  const diagnostics = { "lossy-value": "error" } as const;
  await simulate({ workflows: [flow], strict: true, diagnostics, seeds: 1 }, (sim) =>
    sim.run(flow, "run"),
  );
  assert.ok(seen.length > 1);
  for (const copy of seen) assert.deepEqual(view(copy), view(value));
}

/** Registers a class with the line that the SDK's error shows for one that has only public fields. */
function registerFields(one: { prototype: object; name: string }): void {
  registerConverter(one, one.name, {
    encode: (value) => ({ ...value }),
    decode: (stored) => Object.setPrototypeOf(stored, one.prototype),
  });
}

test("rows of pg", async (t) => {
  const pool = new pg.Pool({ connectionString: url });
  t.after(() => pool.end());
  const { rows } = await pool.query(
    `${ROW}, 'NaN'::float8 AS mean, 'infinity'::date AS due, point(1, 2), '3 days'::interval AS gap`,
  );
  registerFields(rows[0].gap.constructor);
  await check(rows);
});

test("rows of Postgres.js", async (t) => {
  const sql = postgres(url);
  t.after(() => sql.end());
  await check(await sql.unsafe(ROW), (rows) => [...rows]);
});

test("rows of Prisma, also with a computed field", async (t) => {
  const adapter = new PrismaPg({ connectionString: url, max: 1 }, { schema: "pg_temp" });
  const prisma = new PrismaClient({ adapter });
  t.after(() => prisma.$disconnect());
  registerConverter(Prisma.Decimal, "Decimal", {
    encode: String,
    decode: (text) => new Prisma.Decimal(text),
  });
  await prisma.$executeRawUnsafe(TABLE);
  const extended = prisma.$extends({
    result: { invoice: { tax: { needs: { total: true }, compute: ({ total }) => total.div(10) } } },
  });
  const rows = [await prisma.invoice.findFirstOrThrow(), await extended.invoice.findFirstOrThrow()];
  await check(rows, (all) => all.map((row) => [Object.entries(row), row.total.plus(1).toFixed(2)]));
});

test("entities of TypeORM", async (t) => {
  class Invoice {
    id = "";
    total = "";
    at = new Date();
  }
  const entity = new EntitySchema<Invoice>({
    name: "Invoice",
    target: Invoice,
    columns: {
      id: { type: "bigint", primary: true },
      total: { type: "numeric" },
      at: { type: "timestamptz" },
    },
  });
  const source = await new DataSource({
    type: "postgres",
    url,
    poolSize: 1,
    entities: [entity],
  }).initialize();
  t.after(() => source.destroy());
  await source.query(TABLE);
  registerFields(Invoice);
  await check(await source.manager.findOneByOrFail(Invoice, { total: "19.90" }));
});

test("messages of protobuf.js and of Protobuf-ES", async () => {
  const Order = protobuf
    .parse(
      'syntax = "proto3"; message Order { int64 id = 1; bytes token = 2; repeated Order parts = 3; }',
    )
    .root.lookupType("Order");
  registerConverter(Order.ctor, "Order", {
    encode: (value) => value.toJSON(),
    decode: (stored) => Order.fromObject(stored),
  });
  const order = Order.fromObject({ id: "9007199254740993", token: "AP8=", parts: [{ id: 1 }] });
  await check([order, timestampFromMs(1500), anyPack(TimestampSchema, timestampFromMs(1))]);
});

test("objects of Stripe's client", async (t) => {
  const answers: Record<string, object> = {
    "/v1/payment_intents": { id: "pi_1", object: "payment_intent", amount: 990, metadata: {} },
    "/v1/prices": { object: "list", data: [{ object: "price", unit_amount_decimal: "9.5" }] },
  };
  const server = createServer((request, response) =>
    response.end(JSON.stringify(answers[request.url as string])),
  );
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  const { port } = server.address() as AddressInfo;
  const stripe = new Stripe("sk_test_dummy", {
    host: "127.0.0.1",
    port,
    protocol: "http",
    telemetry: false,
  });
  registerConverter(Stripe.Decimal.zero.constructor, "StripeDecimal", {
    encode: String,
    decode: (text) => Stripe.Decimal.from(text),
  });
  const payment = await stripe.paymentIntents.create({ amount: 990, currency: "eur" });
  const prices = await stripe.prices.list();
  await check({ payment, prices }, (all) => [
    all,
    all.prices.data[0]?.unit_amount_decimal?.toNumber(),
  ]);
});
