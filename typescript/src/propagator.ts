/** Carries the context of a start, such as a tenant, through the run's headers into its steps. */

import { ConfigError } from "./errors.js";
import type { StepContext } from "./steps/attempt.js";

/**
 * Copies the caller's context into the headers of each start, and restores it around each attempt.
 *
 * @example
 * ```ts
 * const tenant = new AsyncLocalStorage<string | undefined>();
 * await Engine.open({
 *   workflows: [checkout],
 *   contextPropagator: {
 *     inject: () => ({ tenant: tenant.getStore() }),
 *     extract: (headers, attempt) => tenant.run(headers.tenant, attempt),
 *   },
 * });
 * ```
 */
export interface ContextPropagator {
  /** Returns the headers of a run that is starting. An entry that is `undefined` is left out. */
  inject(): Record<string, string | undefined>;
  /**
   * Calls `attempt` in the context that the run's headers describe, and returns its result.
   *
   * An async context cannot cross into a thread, so a step in a thread must read `s.headers`.
   */
  extract(headers: Readonly<Record<string, string>>, attempt: () => Promise<unknown>): unknown;
}

/** The option that engines, clients and step workers share. */
export interface Propagating {
  /** Carries context, such as a tenant, from each start into the run's steps. */
  contextPropagator?: ContextPropagator;
}

/** Throws unless the option is absent or has both methods. */
export function checkPropagator({ contextPropagator: given }: Propagating): void {
  if (!given || (typeof given.inject === "function" && typeof given.extract === "function")) return;
  throw new ConfigError("contextPropagator must have the methods inject and extract");
}

/** Returns the headers of a start: those of the propagator, overridden by the start's own. */
export function injected(
  propagator: ContextPropagator,
  own: Record<string, string> | undefined,
): Record<string, string> | undefined {
  const context = propagator.inject();
  if (typeof context?.then === "function") throw new TypeError("inject must not be async");
  const entries = [context, own]
    .flatMap((headers) => Object.entries(headers ?? {}))
    .filter((entry): entry is [string, string] => entry[1] !== undefined);
  return entries.length > 0 ? Object.fromEntries(entries) : undefined;
}

/** Calls a step's function in the context of its run. */
export function inContext(
  propagator: ContextPropagator | undefined,
  s: StepContext,
  code: () => unknown,
): unknown {
  return propagator ? extracted(propagator, s, code) : code();
}

/** The outcome is the function's own, also if `extract` forgets to return it. */
async function extracted(propagator: ContextPropagator, s: StepContext, code: () => unknown) {
  let outcome: Promise<unknown> | undefined;
  await propagator.extract(s.headers, () => {
    outcome ??= (async () => code())();
    outcome.catch(() => {}); // `extract` may wait for something else before this is awaited.
    return outcome;
  });
  if (!outcome) throw new TypeError("extract must call its second argument, which runs the step");
  return outcome;
}
