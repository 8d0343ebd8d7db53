/**
 * What the copy of an unregistered error knows about its original.
 *
 * It answers `instanceof` by the names of the original's classes. It has the plain data of the
 * original's fields, and reports the read of anything that was left out.
 */

import { type Path, reportReads } from "./plain-parts.js";
import { builtinOf, prototypesOf } from "./realms.js";
import { shared } from "./shared.js";

const INEXACT = "inexact-error-copy";

/** By a copy, the names of its original's classes, nearest first. */
const lineages = shared("errorLineages", () => new WeakMap<object, string[]>());

/** By a copy, the methods and getters of its original's classes that it still lacks. */
const lackedMembers = shared("errorMembers", () => new WeakMap<object, string[]>());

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
      for (const name of lackedMembers.get(value as object) ?? []) {
        const isLacked = Object.getOwnPropertyDescriptor(value, name)?.get;
        if (isLacked && name in this.prototype) Reflect.deleteProperty(value as object, name);
      }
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

/** Gives a copy its original's classes, and a getter for each field and each member that it lacks. */
export function completeCopy(
  copy: Error,
  lineage: string[] | undefined,
  lost: Path[] = [],
  members: string[] = [],
): void {
  if (lineage) lineages.set(copy, lineage);
  const of = `of an error ${lineage?.[0] ?? copy.name}`;
  for (const path of lost) {
    const text =
      `reads the field ${path[0]} ${of}, whose recorded copy lacks all or a part of it, such as a` +
      " credential, a request, an instance of a class or large data; catch the error in the step, and" +
      " return or throw what the workflow needs";
    reportReads(copy, path, INEXACT, text);
  }
  const lacked = members.filter((name) => !(name in copy));
  if (lacked.length > 0) lackedMembers.set(copy, lacked);
  for (const name of lacked) {
    const text =
      `uses the member ${name} ${of}, which its recorded copy lacks; read the error's fields` +
      " instead, or catch the error in the step";
    reportReads(copy, [name], INEXACT, text);
  }
}
