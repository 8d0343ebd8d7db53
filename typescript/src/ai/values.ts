/** The recorded forms of the values that providers and tools exchange. */

import { createHash } from "node:crypto";
import { types } from "node:util";
import { builtinOf } from "../realms.js";

const TAG = "$ai";

function isPlain(value: unknown): value is Record<string, unknown> {
  if (typeof value !== "object" || value === null) return false;
  const prototype = Object.getPrototypeOf(value);
  return prototype === null || builtinOf(prototype) === "Object";
}

function mapFields(fields: object, change: (value: unknown) => unknown): object {
  return Object.fromEntries(Object.entries(fields).map(([key, value]) => [key, change(value)]));
}

/**
 * Returns a value with tags in place of what the AI SDK accepts and a journal does not: a `URL`,
 * and a text with half a surrogate pair. It leaves any other problem, such as a cycle, to `encode`.
 */
export function pack(value: unknown, parents: readonly unknown[] = []): unknown {
  if (typeof value === "string" && !value.isWellFormed()) {
    return { [TAG]: ["text", JSON.stringify(value)] };
  }
  if (value instanceof URL) return { [TAG]: ["url", value.href] };
  if (!(Array.isArray(value) || isPlain(value)) || parents.includes(value)) return value;
  const path = [...parents, value];
  if (Array.isArray(value)) return Array.from(value, (item) => pack(item, path));
  const fields = mapFields(value, (field) => pack(field, path));
  return Object.hasOwn(fields, TAG) ? { [TAG]: ["object", fields] } : fields;
}

/** Returns the value for which `pack` has returned this one. */
export function unpack(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(unpack);
  if (!isPlain(value)) return value;
  if (!Object.hasOwn(value, TAG)) return mapFields(value, unpack);
  const [kind, body] = value[TAG] as ["text" | "url", string] | ["object", object];
  if (kind === "object") return mapFields(body, unpack);
  return kind === "url" ? new URL(body) : JSON.parse(body);
}

const sha256 = (data: string | Uint8Array) => createHash("sha256").update(data).digest("hex");

/** Returns a value as JSON that does not depend on the order of keys. Bytes become their hash. */
export function canonicalJson(value: unknown): string {
  return JSON.stringify(value, function (this: Record<string, unknown>, key, field: unknown) {
    const original = this[key]; // A `Buffer` has a `toJSON`.
    if (types.isUint8Array(original)) return sha256(original);
    if (typeof field === "bigint") return String(field);
    if (!isPlain(field)) return field;
    return Object.fromEntries(Object.entries(field).sort(([a], [b]) => (a < b ? -1 : 1)));
  });
}

/** Returns a short text that differs for different values. */
export function digestOf(value: unknown): string {
  return sha256(canonicalJson(value)).slice(0, 32);
}
