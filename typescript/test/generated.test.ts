/** The SDK's own options and errors agree with those that are generated from the engine's. */

import assert from "node:assert/strict";
import { test } from "node:test";
import * as fusee from "fusee";
import type * as engine from "../dist/generated/options.js";

const { ERROR_BASES }: typeof import("../dist/generated/errors.js") = await import(
  new URL("../../dist/generated/errors.js", import.meta.url).href
);

type Keys<T> = T extends unknown ? keyof T : never;
/** The names that one side lacks, and those for which the SDK takes what the engine refuses. */
type Differences<Own, Generated> =
  | Exclude<Keys<Own>, keyof Generated>
  | Exclude<keyof Generated, Keys<Own>>
  | {
      [Name in keyof Own & keyof Generated]-?: Own[Name] extends Generated[Name] ? never : Name;
    }[keyof Own & keyof Generated];

/** Compiles only if the differences are among the known ones. The error names the option. */
function differOnlyIn<_Found extends Known, Known extends string = never>(): void {}

// The SDK turns a `Date` in `search` into the engine's form, and handles `signal` itself.
differOnlyIn<Differences<fusee.Retry, engine.Retry>>();
differOnlyIn<Differences<fusee.Queue, engine.Queue>>();
differOnlyIn<Differences<fusee.Limit, engine.Limit>, "key">();
differOnlyIn<Differences<fusee.StepOptions, engine.StepOptions>>();
differOnlyIn<Differences<fusee.CompletionOptions, engine.CompletionOptions>, "signal">();
differOnlyIn<Differences<fusee.ChildOptions, engine.ChildOptions>, "signal">();
differOnlyIn<Differences<fusee.ResetOptions, engine.ResetOptions>>();
differOnlyIn<Differences<fusee.Calendar, engine.Calendar>>();
differOnlyIn<Differences<fusee.ScheduleOptions, engine.ScheduleOptions>, "search">();
differOnlyIn<Differences<fusee.QueueSettings, engine.QueueSettings>, "reason">();
differOnlyIn<
  Differences<fusee.StartOptions, engine.StartOptions>,
  "search" | "requestId" | "waitForWorker"
>();
// @ts-expect-error The check sees a missing option.
differOnlyIn<Differences<Omit<fusee.Retry, "max">, engine.Retry>>();
// @ts-expect-error The check sees a value that the engine would refuse.
differOnlyIn<Differences<{ overlap?: "never"; reason?: string }, engine.TriggerOptions>>();

test("each error class has the name and the base of the engine's error", () => {
  const classes = Object.entries(fusee as Record<string, unknown>).flatMap(([name, one]) =>
    typeof one === "function" && one.prototype instanceof fusee.FuseeError
      ? [[name, Object.getPrototypeOf(one).name] as const]
      : [],
  );

  assert.ok(classes.length > 40);
  assert.deepEqual(
    classes,
    classes.map(([name]) => [name, ERROR_BASES[name as keyof typeof ERROR_BASES]]),
  );
});
