/** The properties of a step's result that are not enumerable, such as Stripe's `lastResponse`. */

import { LOSSY_VALUE } from "./losses.js";
import { defineHidden, hiddenOf, type Path, plainPartOf, reportReads } from "./plain-parts.js";

/** The plain data of an object's hidden properties, and the paths of the rest. */
export type Hidden = [kept: [string, unknown][], lost: Path[]];

/** Libraries also hide their bookkeeping, which must not make a result too large. */
const PROPERTY_CHARACTERS_MAX = 8 * 1024;
const RESULT_CHARACTERS_MAX = 128 * 1024;

/** Takes the hidden properties of the objects in one result. */
export class HiddenProperties {
  #room = RESULT_CHARACTERS_MAX;

  /** Returns what to store of an object's hidden properties, if it has any. */
  of(owner: object): Hidden | undefined {
    const [kept, lost]: Hidden = [[], []];
    for (const [name, { value, get }] of hiddenOf(owner)) {
      if (name === "length" && Array.isArray(owner)) continue;
      const gaps: Path[] = [];
      const part = get ? undefined : this.#partOf(value, name, owner, gaps);
      if (part !== undefined) {
        kept.push([name, part]);
        lost.push(...gaps);
      } else if (get || value !== undefined) {
        lost.push([name]);
      }
    }
    return kept.length + lost.length > 0 ? [kept, lost] : undefined;
  }

  #partOf(value: unknown, name: string, owner: object, gaps: Path[]): unknown {
    if (this.#room <= 0) return undefined;
    try {
      const part = plainPartOf(value, [name], [owner], gaps);
      const size = JSON.stringify([part, gaps], measurable).length;
      this.#room -= Math.min(size, PROPERTY_CHARACTERS_MAX);
      return size <= PROPERTY_CHARACTERS_MAX ? part : undefined;
    } catch {
      return undefined; // A getter has thrown.
    }
  }
}

function measurable(_: string, value: unknown): unknown {
  if (value instanceof Set) return [...value];
  return typeof value === "bigint" ? String(value) : value;
}

/** Gives the copy of an object its hidden properties. */
export function withHidden(copy: object, [kept, lost]: Hidden): object {
  for (const [name, value] of kept) defineHidden(copy, name, value);
  for (const path of lost) {
    const text =
      `reads the property ${path[0]} of a step's result, which is not enumerable, and whose recorded copy` +
      " lacks credentials, requests, functions, instances of classes and large data; return what the" +
      " workflow needs as an ordinary field";
    reportReads(copy, path, LOSSY_VALUE, text);
  }
  return copy;
}
