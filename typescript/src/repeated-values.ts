/**
 * Keeps one copy and one text of a large value that passes through several steps of a run.
 *
 * A workflow often gives a result to the next step, or one argument to many steps, and a step often
 * changes only a few fields. Comparing two encoded values costs far less than writing one.
 */

import { encodedSize, type Json } from "./values.js";

type Fields = Record<string, Json>;

const CHARACTERS_MIN = 512;
/** An object with more fields is compared only as a whole. */
const FIELDS_MAX = 32;

/** Nothing changes an encoded value once it is here. */
const texts = new WeakMap<object, string>();

const hasOwn = Object.prototype.hasOwnProperty;
const isContainer = (json: unknown): json is Fields => typeof json === "object" && json !== null;

/** Returns what `JSON.stringify` would return, if that is already known. */
export function knownText(json: unknown): string | undefined {
  return isContainer(json) ? texts.get(json) : undefined;
}

/** The latest large input or result of one run's steps. */
export class RepeatedValues {
  #last: Fields | undefined;

  /** Takes the result of the latest `encode`. Returns an equal value that reuses earlier parts. */
  share(json: Json): Json {
    if (!isContainer(json) || encodedSize() < CHARACTERS_MIN) return json;
    this.#last = this.#last ? withPartsOf(this.#last, json) : json;
    return this.#last;
  }
}

function withPartsOf(last: Fields, json: Fields): Fields {
  const keys = Array.isArray(json) ? [] : Object.keys(json);
  const repeats = (key: string) =>
    isContainer(json[key]) && Object.hasOwn(last, key) && isSame(json[key], last[key]);
  const repeated = keys.length > FIELDS_MAX ? [] : keys.filter(repeats);
  for (const key of repeated) json[key] = last[key] as Json;
  if (isSame(json, last)) {
    keptText(last);
    return last;
  }
  if (repeated.length === 0) return json;
  let text = "";
  for (const key of keys) {
    const part = repeated.includes(key) ? keptText(json[key] as Fields) : JSON.stringify(json[key]);
    text += `${text ? "," : "{"}${JSON.stringify(key)}:${part}`;
  }
  texts.set(json, `${text}}`);
  return json;
}

function keptText(json: Fields): string {
  const text = texts.get(json) ?? JSON.stringify(json);
  texts.set(json, text);
  return text;
}

/** Returns whether two encoded values have the same text, so the order of keys counts. */
function isSame(one: unknown, other: unknown): boolean {
  if (one === other) return true;
  if (!isContainer(one) || !isContainer(other)) return false;
  if (Array.isArray(one)) {
    if (!Array.isArray(other) || one.length !== other.length) return false;
    for (let at = 0; at < one.length; at++) if (!isSame(one[at], other[at])) return false;
    return true;
  }
  if (Array.isArray(other)) return false;
  const keys = Object.keys(other);
  let at = 0;
  for (const key in one) {
    if (key !== keys[at++] || !hasOwn.call(one, key)) return false;
    const part = one[key];
    if (part !== other[key] && !isSame(part, other[key])) return false;
  }
  return at === keys.length;
}
