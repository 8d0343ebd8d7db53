import assert from "node:assert/strict";
import { test } from "node:test";
import { stream } from "fusee";
import { until } from "./support.js";

const { Attempt }: typeof import("../dist/steps/attempt.js") = await import(
  new URL("../../dist/steps/attempt.js", import.meta.url).href
);
const rows = stream<number>("rows");

test("details wait for the items before them, and heartbeats do not", async () => {
  const beats: unknown[] = [];
  const writes: { resolve(): void; reject(error: Error): void }[] = [];
  const attempt = new Attempt(
    { key: "a/1/1", attempt: 1 },
    {
      heartbeat: (details) => void beats.push(details),
      write: () => new Promise((resolve, reject) => writes.push({ resolve, reject })),
    },
  );
  for (const row of [1, 2, 3]) {
    await attempt.write(rows, row);
    attempt.heartbeat(row);
  }
  await until(() => beats.length === 2);
  assert.deepEqual(beats, [undefined, undefined]);

  writes[0]?.resolve();
  await until(() => beats.length === 3);
  assert.equal(beats[2], 1);

  writes[1]?.reject(new Error("refused"));
  await attempt.run(() => {});
  assert.equal(attempt.newestDetails, 1);
});
