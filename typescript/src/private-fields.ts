/**
 * The private fields of a registered error. Only a constructor can create such fields, so the copy
 * of an error has none. It gets the recorded values of their getters instead.
 */

import { isDeepStrictEqual, types } from "node:util";
import { builtinOf, isError, prototypesOf } from "./realms.js";

/** How V8 and the helpers of compilers report an object without the private field. */
const MISSING = /private (member|field|method)|Receiver must be an instance/;

/** Returns the members that an error inherits from classes below `Error`. */
export function inherited(error: object): Map<string, PropertyDescriptor> {
  const members = new Map<string, PropertyDescriptor>();
  for (const at of prototypesOf(error)) {
    if (["Error", "Object"].includes(builtinOf(at))) break;
    for (const [name, member] of Object.entries(Object.getOwnPropertyDescriptors(at))) {
      const isHidden = members.has(name) || Object.hasOwn(error, name);
      if (name !== "constructor" && !isHidden) members.set(name, member);
    }
  }
  return members;
}

/** Returns the names of the getters whose values do not follow from an error's public fields. */
export function privateGetters(error: object): string[] {
  const copy = Object.create(Object.getPrototypeOf(error), Object.getOwnPropertyDescriptors(error));
  return [...inherited(error)]
    .filter(([name, { get }]) => get && !isDeepStrictEqual(read(error, name), read(copy, name)))
    .map(([name]) => name);
}

/** Returns a getter's value in a list, which is empty if the getter throws or is async. */
export function read(error: object, name: string): unknown[] {
  try {
    const value = Reflect.get(error, name);
    if (!types.isPromise(value)) return [value];
    value.catch(() => {});
    return [];
  } catch {
    return [];
  }
}

/** Makes the methods and getters of a copy say why they cannot read a private field. */
export function explainPrivateFields(copy: Error): void {
  for (const [name, member] of inherited(copy)) {
    const code: unknown = member.get ?? member.value;
    if (typeof code !== "function") continue;
    const explained = (...parameters: unknown[]) => {
      try {
        return code.apply(copy, parameters);
      } catch (cause) {
        if (!(isError(cause) && MISSING.test(cause.message))) throw cause;
        throw new TypeError(
          `${copy.constructor.name}.${name} uses a private field, which the recorded copy of an error lacks;` +
            " make the field public",
          { cause },
        );
      }
    };
    const kind = member.get ? "get" : "value";
    Object.defineProperty(copy, name, { ...member, enumerable: false, [kind]: explained });
  }
}
