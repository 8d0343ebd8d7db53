/**
 * The async context of workflow code and steps, which holds the values of each `AsyncLocalStorage`.
 *
 * The host's messages all arrive in the context that has opened the engine. A run therefore begins
 * in an empty context of its own, and a function that it passes to `ctx` gets a copy of its caller's.
 */

import { AsyncLocalStorage, AsyncResource } from "node:async_hooks";
import { realProcess } from "../timers.js";

/** What the SDK keeps in the async context: a scope of workflow code, or an attempt of a step. */
export interface Place {
  /** Takes a rejection that the code leaves unhandled. Without it, the application gets that. */
  report?(reason: unknown): void;
}

/** Like `shared`, but also for all sandboxes of a test runner, which have one process together. */
export function sharedInProcess<T>(name: string, create: () => T): T {
  const key = Symbol.for(`fusee.${name}`);
  if (!Object.hasOwn(realProcess, key))
    Object.defineProperty(realProcess, key, { value: create() });
  return Reflect.get(realProcess, key);
}

export const places = sharedInProcess("places", () => new AsyncLocalStorage<Place>());

/** Returns a copy of the present context. */
const capture = () => new AsyncResource("Fusee");

/**
 * Node cannot create an empty context. The one in which this module loads is empty unless a request
 * loads it, so this also clears the fields in which Node keeps the values.
 */
const empty = capture();
for (const key of Object.getOwnPropertySymbols(empty)) {
  const hasValues = key.description === "kResourceStore" || key.description === "context_frame";
  if (hasValues) Reflect.set(empty, key, undefined);
}

/** Returns a context that has only a place. */
export function contextOf(place: Place): AsyncResource {
  return empty.runInAsyncScope(() => places.run(place, capture));
}

/** Returns a function whose every call gets a new copy of the present context. */
export function bound<Given extends unknown[], Result>(
  code: (...given: Given) => Result,
): (...given: Given) => Result {
  const origin = capture();
  return (...given) => origin.runInAsyncScope(capture).runInAsyncScope(code, undefined, ...given);
}
