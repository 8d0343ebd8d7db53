/** The conformance suite in every mode, and its planted bugs. `npm run test:slow` runs this file. */

import assert from "node:assert/strict";
import { cpSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, type TestContext, test } from "node:test";
import { check, INTERPRETER, PACKAGE, WITHOUT } from "./conformance-check.js";
import { temporaryDirectory } from "./support.js";

/** Returns the folder of a copy of the built package, in which one text is replaced. */
function plant(t: TestContext, file: string, right: RegExp, wrong: string): string {
  const folder = temporaryDirectory(t);
  for (const part of ["package.json", "dist", INTERPRETER]) {
    cpSync(join(PACKAGE, part), join(folder, part), { recursive: true });
  }
  const path = join(folder, "dist", file);
  const code = readFileSync(path, "utf8");
  assert.match(code, right, "the SDK has changed, so plant this bug in its new code");
  writeFileSync(path, code.replace(right, wrong));
  return folder;
}

test("the scenarios and generated programs have their journals, in each mode and after kills", async () => {
  const words = await check(PACKAGE, "--seeds", "0:40", "--with-written", ...WITHOUT);

  assert.match(
    words,
    /^passed: \d{3} scen.*\n.* \d+ diagnostics\n.* a server: \d{3} .*\n.* a group: \d{3} /,
  );
});

test("the suite catches a replay that draws new values", async (t) => {
  const folder = plant(
    t,
    "workflow/execution.js",
    /this\.begin\.recorded\?\.(?=\[type\])/,
    "undefined?.",
  );

  const words = await check(folder, "--only", "drawn values are the same");

  assert.match(words, /after a kill at record \d+, record \d+ of @\/1 differs/);
});

test("the suite catches a shield that lets a cancellation through", async (t) => {
  const shield = /new Scope\(this\.#execution, undefined, true, outer\.owner\)/;
  const folder = plant(t, "workflow/scopes.js", shield, "this.current");

  const words = await check(folder, "--only", "a shield finishes its steps");

  assert.match(words, /differs\s+expected .*"Completed".*\s+found .*"undo"/);
});

test("the suite catches a repeated step that gets the input of the new code", async (t) => {
  const recorded = /callStep\(step, value, /;
  const folder = plant(t, "workflow/context.js", recorded, "callStep(step, given, ");

  const words = await check(folder, "--only", "a running step keeps its recorded input");

  assert.match(words, /differs\s+expected .*"old".*\s+found .*"new"/);
});

/** One bug for each further kind of scenario. */
const BUGS = [
  {
    name: "a workflow's end that waits for a handler's shield",
    file: "workflow/scopes.js",
    right: /!handlers\.followProtocol\(\)/,
    wrong: "true",
    only: "a handler's shield lets the run finish",
    words: /expected .*"Finishing".*\s+found .*"Completed"/,
  },
  {
    name: "handlers that are cancelled one by one",
    file: "workflow/handlers.js",
    right: /this\.running\[kind\] === 1/,
    wrong: "true",
    only: "are cancelled together",
    words: /expected .*"WorkflowCancelled".*\s+found .*"Scheduled"/,
  },
  {
    name: "a queue that loses a bound",
    file: "engine.js",
    right: /wireOptions\(\{ queues,/,
    wrong: "wireOptions({ queues: queues.map(({ maxWaiting, ...rest }) => rest),",
    only: "a full queue",
    words: /expected .*"Overloaded".*\s+found +null/,
  },
  {
    name: "a schedule that loses its time zone",
    file: "client/resources.js",
    right: /\{ when, /,
    wrong: "{ when: { cron: when.cron }, ",
    only: "in its zone",
    words: /record 1 of @-s@2001-03-2[45]T09:30:00Z\/1 differs/,
  },
  {
    name: "a step worker that lets a final error be retried",
    file: "steps/worker.js",
    right: /non_retryable: nonRetryable/,
    wrong: "non_retryable: false",
    only: "a step worker ends the retries",
    words: /a step worker ends the retries.* differs/,
  },
  {
    name: "an integer that is rounded",
    file: "values.js",
    right: /!LONG_NUMBER\.test\(text\)/,
    wrong: "true",
    only: "64-bit integers come from Python",
    words: /expected .*"9007199254740993".*\s+found .*"9007199254740992"/,
  },
  ...["server", "group"].map((mode) => ({
    name: `new drawn values after a failover with a ${mode}`,
    file: "workflow/execution.js",
    right: /this\.begin\.recorded\?\.(?=\[type\])/,
    wrong: "undefined?.",
    only: "a drawn value outlives its process",
    mode,
    words: new RegExp(`with a ${mode}, .* differs\\s+expected .*<uuid 1>`),
  })),
];

describe("planted bugs", { concurrency: 2 }, () => {
  for (const bug of BUGS) {
    test(`the suite catches ${bug.name}`, async (t) => {
      const folder = plant(t, bug.file, bug.right, bug.wrong);
      const mode = "mode" in bug ? bug.mode : "standalone";

      assert.match(await check(folder, "--only", bug.only, "--mode", mode), bug.words);
    });
  }
});
