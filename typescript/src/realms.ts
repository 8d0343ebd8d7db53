/**
 * Recognizes JavaScript's built-in classes in every realm.
 *
 * Jest runs tests in a `vm` context. There, what Node's own modules return, such as the JSON of a
 * `fetch` or an error of `fs`, is no instance of the global `Object` or `Error`.
 */

import { types } from "node:util";

const NATIVE = /^function (\w+)\(\) \{ \[native code\] \}$/;
const names = new WeakMap<object, string>([[Buffer.prototype, "Buffer"]]);

/** Returns the name of the built-in class whose own prototype this is, or else an empty text. */
export function builtinOf(prototype: object): string {
  let name = names.get(prototype);
  if (name === undefined) {
    const owner = Object.getOwnPropertyDescriptor(prototype, "constructor")?.value;
    const isClass = typeof owner === "function" && owner.prototype === prototype;
    name = (isClass && NATIVE.exec(Function.prototype.toString.call(owner))?.[1]) || "";
    names.set(prototype, name);
  }
  return name;
}

/** Returns the prototypes of a value, nearest first. */
export function prototypesOf(value: unknown): object[] {
  const prototypes: object[] = [];
  if (typeof value !== "object" || value === null) return prototypes;
  for (let at = Object.getPrototypeOf(value); at; at = Object.getPrototypeOf(at)) {
    prototypes.push(at);
  }
  return prototypes;
}

function inherits(value: unknown, name: string): boolean {
  return prototypesOf(value).some((prototype) => builtinOf(prototype) === name);
}

export function isError(value: unknown): value is Error {
  return value instanceof Error || types.isNativeError(value) || inherits(value, "Error");
}

export function isAggregateError(value: unknown): value is AggregateError {
  return inherits(value, "AggregateError");
}

/** Fake timers replace `Date` with a subclass, whose instances stand for plain ones. */
export function isPlainDate(value: object): value is Date {
  if (!types.isDate(value)) return false;
  const prototype = value.constructor?.prototype;
  return prototype === Date.prototype || builtinOf(Object(prototype)) === "Date";
}
