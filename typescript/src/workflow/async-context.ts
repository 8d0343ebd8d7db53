/**
 * The async context of workflow code and steps, which holds the values of each `AsyncLocalStorage`.
 *
 * The host's messages all arrive in the context that has opened the engine. A run therefore begins
 * in a context of its own, which is empty unless the application has asked to inherit that one.
 * A function that the run passes to `ctx` gets a copy of its caller's.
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
export const capture = () => new AsyncResource("Fusee");

/**
 * Returns the fields in which Node keeps the values: a map, or under `--no-async-context-frame` one
 * field for each storage.
 */
function valueKeysOf(context: AsyncResource): symbol[] {
  return Object.getOwnPropertySymbols(context).filter(
    ({ description }) => description === "kResourceStore" || description === "context_frame",
  );
}

/**
 * Node cannot create an empty context. The one in which this module loads is empty unless a request
 * loads it, so this also clears its values.
 */
const empty = capture();
for (const key of valueKeysOf(empty)) Reflect.set(empty, key, undefined);

/** `node:test` keeps the running test in a storage of its own. */
function isNodeTest(value: unknown): boolean {
  return value instanceof AsyncResource && "getCtx" in value;
}

/** Returns whether an `AsyncLocalStorage` of the application has a value in the present context. */
export function hasValues(): boolean {
  const context = capture();
  return valueKeysOf(context).some((key) => {
    const field = Reflect.get(context, key);
    const values = key.description === "context_frame" ? [...(field?.values() ?? [])] : [field];
    return values.some(
      (value) => value !== undefined && value !== places.getStore() && !isNodeTest(value),
    );
  });
}

/** Returns a context that has a place, and otherwise only the values of `base`. */
export function contextOf(place: Place, base: AsyncResource = empty): AsyncResource {
  return base.runInAsyncScope(() => places.run(place, capture));
}

/** Returns a function whose every call gets a new copy of the present context. */
export function bound<Given extends unknown[], Result>(
  code: (...given: Given) => Result,
): (...given: Given) => Result {
  const origin = capture();
  return (...given) => origin.runInAsyncScope(capture).runInAsyncScope(code, undefined, ...given);
}
