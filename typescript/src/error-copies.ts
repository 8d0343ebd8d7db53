/**
 * What the copy of an unregistered error knows about its original.
 *
 * It answers `instanceof` by the names of the original's classes. It has the plain data of the
 * original's fields, and reports the read of anything that was left out.
 */

import { builtinOf, prototypesOf } from "./realms.js";
import { shared } from "./shared.js";
import { runGlobals } from "./workflow/globals.js";

/** Such fields of a library's error lead to the request, whose body and headers may be secret. */
const REQUEST = /^(config|headers|options|params|parameters|raw.*|req|request.*)$/i;
const DEPTH_MAX = 5;
const LOST_MAX = 100;

type Path = string[];

/** By a copy, the names of its original's classes, nearest first. */
const lineages = shared("errorLineages", () => new WeakMap<object, string[]>());

function namesOf(prototypes: object[]): string[] {
  const own = prototypes.filter((one) => !builtinOf(one));
  return own.map((one) => String(Object.getOwnPropertyDescriptor(one, "constructor")?.value?.name));
}

/** Returns the names of an error's classes, without the built-in ones. */
export function lineageOf(error: Error): string[] {
  return lineages.get(error) ?? namesOf(prototypesOf(error));
}

const ordinaryHasInstance = Function.prototype[Symbol.hasInstance];

/** Every class of errors inherits this from `Error`. A copy that matches gets the class's methods. */
export const hasInstanceOrCopy = shared("errorHasInstanceOrCopy", () => {
  function hasInstance(this: { prototype: object }, value: unknown): boolean {
    if (ordinaryHasInstance.call(this, value)) return true;
    const lineage = lineages.get(value as object);
    if (!lineage) return false;
    const asked = namesOf([this.prototype, ...prototypesOf(this.prototype)]);
    const isMatch = asked.length > 0 && asked.join() === lineage.slice(-asked.length).join();
    if (
      isMatch &&
      Object.prototype.isPrototypeOf.call(Object.getPrototypeOf(value), this.prototype)
    ) {
      Object.setPrototypeOf(value, this.prototype);
    }
    return isMatch;
  }
  Reflect.defineProperty(Error, Symbol.hasInstance, {
    value: hasInstance,
    writable: true,
    configurable: true,
  });
  return hasInstance;
});

/** Returns a field's plain data, or `undefined` after adding its path to `lost`. */
export function plainPartOf(
  value: unknown,
  path: Path,
  lost: Path[],
  isSecret: (name: string, value: unknown) => boolean,
): unknown {
  const name = path.at(-1) ?? "";
  const isScalar = typeof value !== "object" || value === null;
  if (value === undefined || (isScalar && typeof value !== "function" && !isSecret(name, value))) {
    return value;
  }
  const prototype = isScalar ? undefined : Object.getPrototypeOf(value);
  const kind = prototype === null ? "Object" : prototype && builtinOf(prototype);
  if (path.length <= DEPTH_MAX && !REQUEST.test(name) && !isSecret(name, value)) {
    const part = (item: unknown, key: string | number) =>
      plainPartOf(item, [...path, String(key)], lost, isSecret);
    if (kind === "Date") return value;
    if (kind === "Array") return (value as unknown[]).map(part);
    if (kind === "Object") {
      const entries = Object.entries(value as object).map(([key, item]) => [key, part(item, key)]);
      return Object.fromEntries(entries.filter(([, item]) => item !== undefined));
    }
  }
  if (lost.length < LOST_MAX) lost.push(path);
  return undefined;
}

/** Gives a copy its original's classes, and a getter for each field that it lacks. */
export function completeCopy(copy: Error, lineage: string[] | undefined, lost: Path[] = []): void {
  if (lineage) lineages.set(copy, lineage);
  for (const path of lost) {
    const owner = path.slice(0, -1).reduce((part, key) => Object(part)[key], copy as unknown);
    const key = path.at(-1) ?? "";
    if (typeof owner !== "object" || owner === null || Array.isArray(owner)) continue;
    const text =
      `reads the field ${path[0]} of an error ${lineage?.[0] ?? copy.name}, whose recorded copy lacks` +
      " all or a part of it; call registerError for its class, or inspect the error in the step";
    Object.defineProperty(owner, key, {
      configurable: true,
      get: () => runGlobals()?.noteLostField(text),
      set(value) {
        Object.defineProperty(this, key, { value, enumerable: true, writable: true });
      },
    });
  }
}
