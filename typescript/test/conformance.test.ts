/** The SDK writes the journals that Python writes. `conformance-slow.ts` has the other modes. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { check, PACKAGE, WITHOUT } from "./conformance-check.js";

test("the written scenarios have their journals, also after kills", async () => {
  const words = await check(PACKAGE, "--mode", "standalone", ...WITHOUT);

  assert.match(words, /^passed: \d{3} scenarios/);
});
