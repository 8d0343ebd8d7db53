/** The options of steps, starts and queues, and their form for the engine. */

import { types } from "node:util";
import { diagnoseDefinition } from "./diagnostics.js";
import { DURATION_OPTIONS, OPTION_NAMES } from "./generated/options.js";
import { encode, encodeOption, forOtherLanguage } from "./values.js";

/** A text with a unit, such as `"500ms"`, `"30s"`, `"1h30m"` or `"2 days"`. */
export type Duration = string;

/**
 * A retry policy. It has the fields and the defaults of Python's `Retry`.
 *
 * @example
 * ```ts
 * await ctx.step(charge, 990, { retry: { attempts: 5, initial: "1s", max: "1m" } });
 * ```
 */
export interface Retry {
  /** The number of attempts in all, or `null` for no limit. */
  attempts?: number | null;
  initial?: Duration;
  factor?: number;
  max?: Duration;
  jitter?: number;
  within?: Duration;
}

/** A limit on the attempts that run at a time, or with `per`, on how often they start. */
export interface Limit {
  name: string;
  size: number;
  per?: Duration;
  burst?: number;
}

/** The bounds of a queue. */
export interface QueueSettings {
  concurrency?: number;
  concurrencyPerKey?: number;
  rate?: number;
  per?: Duration;
  burst?: number;
  maxWaiting?: number;
}

/**
 * A queue, in which runs wait for a slot.
 *
 * @example
 * ```ts
 * const queues = [{ name: "orders", concurrency: 20 }];
 * const engine = await Engine.open({ dir: "data", workflows: [checkout], queues });
 * await engine.start(checkout, "order-1", 990, { queue: "orders", queueKey: "acme" });
 * ```
 */
export interface Queue extends QueueSettings {
  name: string;
}

/** How the engine runs a step. */
export interface StepOptions {
  /** Without a policy, the step has one attempt. */
  retry?: Retry;
  /** The time limit of one attempt. */
  timeout?: Duration;
  /** The longest time between two heartbeats of an attempt. */
  heartbeat?: Duration;
  /** With `key`, a limit applies to each key separately. */
  limits?: readonly (Limit & { key?: string })[];
  /** The step has no side effect, so it starts without waiting for the disk. */
  readOnly?: boolean;
  /** Whether the end of a cancelled run waits for the running function; its code never does. The default is `"wait"`. */
  onCancel?: "wait" | "try" | "abandon";
  /** A step worker of this pool runs the step, or an engine that serves the pool. */
  pool?: string;
  /** How long an attempt may wait for its pool. The step then throws `PoolTimeout`. Without a pool, it has no effect. */
  poolTimeout?: Duration;
  /** An attempt that may have begun, as before a crash, is not called again. It throws `StepInterrupted`, and `retry` decides what follows. */
  atMostOnce?: boolean;
}

/** Search attributes by name. */
export type Search = Record<string, string | number | boolean | readonly string[] | Date>;

/** The options that a start and a child share. */
export interface RunOptions {
  version?: string;
  /** What happens if a run of the ID is open. The default is `"fail"`. */
  onConflict?: "fail" | "use_existing" | "terminate_existing";
  /**
   * What happens if the last run of the ID has ended. By default, one that has completed or has had
   * effects forbids another.
   */
  reuse?: "allow" | "allow_failed_only" | "reject";
  delay?: Duration;
  timeout?: Duration;
  memo?: Record<string, unknown>;
  search?: Search;
  /** The name of a queue. */
  queue?: string;
  queueKey?: string | number;
  priority?: number;
  queueTimeout?: Duration;
  debounce?: Duration;
  debounceMax?: Duration;
}

/** Returns a duration. A number is refused, because it could mean seconds or milliseconds. */
export function durationOf(value: unknown, name: string): Duration {
  if (typeof value === "string") return value.toWellFormed();
  throw new TypeError(`${name} must be a text with a unit, such as "500ms" or "30s", not ${value}`);
}

/** Returns search attributes as the engine reads them. */
export function searchOf(search: Record<string, unknown>): object {
  return Object.fromEntries(
    Object.entries(search)
      .filter(([, value]) => value !== undefined)
      .map(([name, value]) => [
        name,
        types.isDate(value) ? { time: value.toISOString() } : encodeOption(value, `search.${name}`),
      ]),
  );
}

/** `retention` also takes a number of seconds. */
const DURATIONS = new Set<string>(DURATION_OPTIONS.filter((name) => name !== "retention"));

/** The host takes these in another type for a malformed message, and would end. */
const TYPES = new Map(
  Object.entries({
    readOnly: "boolean",
    atMostOnce: "boolean",
    pool: "string",
    version: "string",
    reason: "string",
  }),
);

/**
 * Returns the error for options that the compiler would refuse, which tsx and its like do not run.
 *
 * The compiler lets an object that serves several calls have further names beside a known one, so
 * those get only a warning. Without `known`, another check sees to the names.
 */
export function mistakeIn(
  call: string,
  options: unknown,
  known?: readonly string[],
): TypeError | undefined {
  if (options === undefined || options === null) return undefined;
  if (typeof options !== "object" || options instanceof AbortSignal) {
    const form = known ? `{ ${known.join(", ")} }` : "an object after its one input";
    // A text in this place may be a second input, which must stay out of logs.
    const given = options instanceof AbortSignal ? "an AbortSignal" : `a ${typeof options}`;
    return new TypeError(`${call} takes its options as ${form}, not ${given}`);
  }
  const unknown = known && Object.keys(options).find((name) => !known.includes(name));
  if (!known || unknown === undefined) return undefined;
  const text = `${call} has no option ${unknown}; its options are ${known.join(", ")}`;
  if (!known.some((name) => name in options)) return new TypeError(text);
  diagnoseDefinition("unknown-option", text);
  return undefined;
}

/** Throws what `mistakeIn` returns. */
export function checkOptions(call: string, options: unknown, known?: readonly string[]): void {
  const mistake = mistakeIn(call, options, known);
  if (mistake) throw mistake;
}

/** Like `wireOptions` for the fields of a command, of which the host would ignore a misspelled one. */
export function wireStepOptions(
  options: object,
  known: readonly string[] = OPTION_NAMES.StepOptions,
): Record<string, unknown> {
  const unknown = Object.keys(options).find((name) => !known.includes(name));
  if (unknown === undefined) return wireOptions(options);
  throw new TypeError(`there is no option ${unknown}; the options are ${known.join(", ")}`);
}

/** Returns options under the engine's names, such as `read_only` for `readOnly`. */
export function wireOptions(options: object): Record<string, unknown> {
  const wire: Record<string, unknown> = {};
  for (const [name, value] of Object.entries(options)) {
    if (value === undefined) continue;
    wire[name.replace(/[A-Z]/g, (big) => `_${big.toLowerCase()}`)] = wireOption(name, value);
  }
  return wire;
}

function wireOption(name: string, value: unknown): unknown {
  const type = TYPES.get(name);
  if (type && typeof value !== type) throw new TypeError(`${name} must be a ${type}, not ${value}`);
  if (value === null) return null;
  if (DURATIONS.has(name)) return durationOf(value, name);
  if (name === "search") return searchOf(value as Search);
  if (name === "memo") return encode(value, name);
  if (name === "headers") return forOtherLanguage(encode(value, name));
  if (Array.isArray(value)) return value.map((item) => wireOption("", item));
  if (types.isDate(value)) return value.toISOString();
  return typeof value === "object" ? wireOptions(value) : encodeOption(value, name);
}
