/** A listener that stayed after its call would keep memory for as long as its run is loaded. */

import assert from "node:assert/strict";
import { test } from "node:test";

const { onAwait }: typeof import("../dist/workflow/unawaited.js") = await import(
  new URL("../../dist/workflow/unawaited.js", import.meta.url).href
);

test("only the first await of a promise calls its listener", async () => {
  const promise = Promise.resolve("paid");
  let calls = 0;
  onAwait(promise, () => calls++);
  assert.equal(calls, 0);
  assert.deepEqual([await promise, await promise], ["paid", "paid"]);
  assert.equal(calls, 1);
});
