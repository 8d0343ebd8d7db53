/** What a schema does with a value. The host records that, and compares it on replay. */

import { isDeepStrictEqual } from "node:util";
import type { Effect } from "../host/protocol.js";

const isObject = (value: unknown): value is Record<string, unknown> =>
  typeof value === "object" && value !== null && !ArrayBuffer.isView(value);

/** Returns how the result of a schema differs from its input. */
export function effectOf(value: unknown, result: unknown): Effect {
  if (!isDeepStrictEqual(result ?? null, value ?? null)) return "value";
  return isDeepStrictEqual(listed(result ?? null), listed(value ?? null)) ? "none" : "order";
}

/** Returns a value with its collections as lists, so that a comparison sees their order. */
function listed(value: unknown): unknown {
  if (!isObject(value) || value instanceof Date) return value;
  const items = Symbol.iterator in value ? (value as Iterable<unknown>) : Object.entries(value);
  return Array.from(items, listed);
}

/** Returns a value whose keys are in the order of a schema's result. Other keys come last. */
export function inOrderOf(value: unknown, result: unknown): unknown {
  if (!isObject(value) || !isObject(result)) return value;
  if (isDeepStrictEqual(value, result)) return result;
  if (Array.isArray(value)) return value.map((item, index) => inOrderOf(item, result[index]));
  if (Object.getPrototypeOf(value) !== Object.prototype) return value;
  const keys = Object.keys({ ...result, ...value }).filter((key) => Object.hasOwn(value, key));
  return Object.fromEntries(keys.map((key) => [key, inOrderOf(value[key], result[key])]));
}
