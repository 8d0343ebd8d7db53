/**
 * The names under which the journal has error classes.
 *
 * A program may have several classes for one name: one in each copy of this package, and one for
 * each time that a module of its own is loaded. `instanceof` treats them all as one class.
 */

import { diagnoseDefinition } from "./diagnostics.js";
import { hasInstanceOrCopy } from "./error-copies.js";
import * as errors from "./errors.js";
import { builtinOf, prototypesOf } from "./realms.js";
import { shared } from "./shared.js";

export type ErrorClass = abstract new (...parameters: never[]) => Error;

/** By the prototype of a class, the first name under which it was registered. */
const names = shared("errorNames", () => new WeakMap<object, string>());
/** Likewise, what the class has in common with its copies. For Fusee's own, that has a prefix. */
const identities = shared("errorIdentities", () => new WeakMap<object, string>());
/** The newest class that any copy has registered under each name. */
const registeredAnywhere = shared("errorClasses", () => new Map<string, ErrorClass>());
const registeredHere = new Map<string, ErrorClass>();
const standard = new Map<string, ErrorClass>(
  [Error, AggregateError, RangeError, ReferenceError, SyntaxError, TypeError, URIError].map(
    (one) => [one.name, one],
  ),
);

const ordinaryHasInstance = Function.prototype[Symbol.hasInstance];
const hasInstance = shared(
  "errorHasInstance",
  () =>
    function (this: ErrorClass, value: unknown): boolean {
      if (ordinaryHasInstance.call(this, value)) return true;
      const identity = identities.get(this.prototype);
      if (identity === undefined) return hasInstanceOrCopy.call(this, value);
      return prototypesOf(value).some((prototype) => identities.get(prototype) === identity);
    },
);

/** A class that has several names keeps its first, and one with its own `instanceof` keeps that. */
function identify(errorClass: ErrorClass, identity: string): void {
  if (builtinOf(errorClass.prototype)) return;
  if (!identities.has(errorClass.prototype)) identities.set(errorClass.prototype, identity);
  const own: unknown = errorClass[Symbol.hasInstance];
  if (own !== ordinaryHasInstance && own !== hasInstanceOrCopy) return;
  Reflect.defineProperty(errorClass, Symbol.hasInstance, {
    value: hasInstance,
    writable: true,
    configurable: true,
  });
}

for (const [name, one] of Object.entries(errors)) {
  // A bundler may have renamed the classes, but the engine and the journal know them by these names.
  Object.defineProperty(one, "name", { value: name });
  standard.set(name, one);
  identify(one, `fusee\0${name}`);
}

/** Returns what a reloaded class usually keeps: its base, its constructor's length and its members. */
function shapeOf({ length, prototype }: ErrorClass): string {
  const base = Object.getPrototypeOf(prototype);
  return [
    builtinOf(base) || identities.get(base),
    length,
    ...Object.getOwnPropertyNames(prototype),
  ].join();
}

/**
 * Makes errors of a class come back as instances of it, with their fields.
 *
 * The journal has the class under `name`. Give that if a bundler renames your classes. A module that
 * is loaded again, as in a hot reload, may register its classes again.
 */
export function registerError(errorClass: ErrorClass, name: string = errorClass?.name): void {
  if (typeof errorClass !== "function" || !errorClass.prototype || typeof name !== "string") {
    throw new TypeError("registerError takes a class of errors, and optionally its name");
  }
  const earlier = registeredHere.get(name) ?? errorClass;
  // A minifier may give one class another name in each bundle, but never the registered one.
  const isOther = (earlier.name === name) !== (errorClass.name === name);
  if (isOther || (standard.get(name) ?? errorClass) !== errorClass) {
    throw new TypeError(`another error class has the name ${name}; pass a name of your own`);
  }
  if (shapeOf(earlier) !== shapeOf(errorClass)) {
    diagnoseDefinition(
      "replaced-error-class",
      `a class with other code replaces the error class ${name}; unless its module was reloaded,` +
        " give registerError another name for one of them",
    );
  }
  registeredHere.set(name, errorClass);
  registeredAnywhere.set(name, errorClass);
  if (!names.has(errorClass.prototype)) names.set(errorClass.prototype, name);
  identify(errorClass, name);
}

/** Returns the name under which an error's own class is registered, if it is. */
export function registeredNameOf(error: Error): string | undefined {
  return names.get(error.constructor?.prototype);
}

/** Returns the name of the nearest class of an error that is registered or standard, except `Error`. */
export function knownBaseOf(error: Error): string | undefined {
  for (const prototype of prototypesOf(error)) {
    const builtin = builtinOf(prototype);
    if (builtin) return builtin !== "Error" && standard.has(builtin) ? builtin : undefined;
    const identity = identities.get(prototype);
    if (identity !== undefined) return identity.replace("fusee\0", "");
  }
  return undefined;
}

export function registeredClass(name: string): ErrorClass | undefined {
  return registeredHere.get(name) ?? registeredAnywhere.get(name);
}

/** Returns the names that are registered by now. */
export function registeredNames(): Set<string> {
  return new Set(registeredAnywhere.keys());
}

/** Returns a common error class of JavaScript, or one of Fusee. */
export function standardClass(name: string): ErrorClass | undefined {
  return standard.get(name);
}
