/** What the calls on `ctx` share in taking arguments and returning results. */

import { encode, type Json } from "../values.js";

/** Returns the JSON of an input. A call without one records none. */
export function inputOf(value: unknown, name: string): Json | undefined {
  return value === undefined ? undefined : encode(value, `the input of ${name}`);
}

export function textOf(value: unknown, what: string): string {
  if (typeof value === "string") return value.toWellFormed();
  throw new TypeError(`${what} must be a string, not ${value}`);
}

/** Like `then`. As for an operation, a rejection that nobody awaits is not reported. */
export function mapped<T>(promise: Promise<unknown>, map: (value: unknown) => T): Promise<T> {
  const result = promise.then(map);
  result.catch(nothing);
  return result;
}

export function nothing(): void {}
