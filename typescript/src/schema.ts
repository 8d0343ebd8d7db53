/** Checks of input with a Standard Schema, the interface that zod, valibot and others share. */

import { isDeepStrictEqual } from "node:util";
import { isPromise } from "node:util/types";
import { PayloadMismatch } from "./errors.js";
import { decode, encode, encodeWithErrors, type Json, segment } from "./values.js";
import { withPlainGlobals } from "./workflow/globals.js";

const ISSUES_MAX = 20;
/** How many defaults of one value are tried one by one. Each trial checks the whole value. */
const TRIALS_MAX = 100;

interface Issue {
  readonly message: string;
  readonly path?: ReadonlyArray<PropertyKey | { readonly key: PropertyKey }> | undefined;
}

type Verdict<T> =
  { readonly value: T; readonly issues?: undefined } | { readonly issues: readonly Issue[] };

/** A schema of any library that implements Standard Schema. Its check must be synchronous. */
export interface Schema<T> {
  readonly "~standard": {
    readonly validate: (value: unknown) => Verdict<T> | Promise<Verdict<T>>;
  };
}

/** Returns what the schema makes of a value, or throws a `PayloadMismatch` that names the field. */
export function check<T>(schema: Schema<T> | undefined, value: unknown, where: string): T {
  if (schema === undefined) return value as T;
  // A replay does not repeat each check, so a default that a schema draws must not be the run's.
  const verdict = withPlainGlobals(() => schema["~standard"].validate(value));
  if (isPromise(verdict)) {
    verdict.catch(() => {});
    throw new TypeError(`the schema of ${where} is asynchronous; do that check in a step`);
  }
  if (verdict.issues === undefined) return verdict.value;
  const lines = verdict.issues.map(({ message, path = [] }) => {
    const keys = path.map((part) => (typeof part === "object" ? part.key : part));
    const field = keys.map((key) => segment(typeof key === "symbol" ? String(key) : key));
    return `${where}${field.join("")}: ${message}`;
  });
  throw new PayloadMismatch(lines.slice(0, ISSUES_MAX).join("; "));
}

/** Like `check` for a value that has arrived, where a message without a value has `null`. */
export function checkReceived<T>(schema: Schema<T> | undefined, value: unknown, where: string): T {
  try {
    return check(schema, value, where);
  } catch (error) {
    if (value !== null || !accepts(schema, undefined)) throw error;
    return check(schema, undefined, where);
  }
}

/**
 * Checks a value, and returns the form in which to store it. The run applies the schema to that.
 *
 * This is the schema's result, so that a default is drawn only once. If the schema would change or
 * refuse its own result, or that cannot be stored, it is the value with only those defaults.
 */
export function storable(schema: Schema<unknown> | undefined, value: unknown, where: string) {
  if (schema === undefined) return value;
  const result = check(schema, value, where);
  return gives(schema, result, result) && isStorable(result)
    ? result
    : withDefaults(schema, value, result);
}

/**
 * Returns a value with the fields that it lacks and that its schema's result has, as far as the schema
 * keeps them as they are. Returns the value itself if there is none.
 */
export function withDefaults(schema: Schema<unknown>, value: unknown, result: unknown): unknown {
  const fill = (paths: Path[]) => filled(value, result, paths);
  const gaps = gapsOf(value, result, []);
  if (gaps.length === 0) return value;
  const all = fill(gaps);
  if (gives(schema, all, result)) return all;
  const isKept = (path: Path) => gives(schema, fill([path]), result, path);
  const some = fill(gaps.slice(0, TRIALS_MAX).filter(isKept));
  return some !== value && gives(schema, some, result) ? some : value;
}

/** Returns the error with which the function of a step would refuse a stored input, if it would. */
export function refusalOfInput(
  schema: Schema<unknown> | undefined,
  json: Json | undefined,
): unknown {
  try {
    check(schema, decode(json), "input");
    return undefined;
  } catch (error) {
    return error;
  }
}

/**
 * Returns a stored value with the defaults of its schema if those differ each time, as a new UUID does.
 * It calls `onRefusal` if the schema refuses the value.
 */
export function withDrawnDefaults(
  schema: Schema<unknown>,
  json: Json | undefined,
  onRefusal: () => void,
): Json | undefined {
  try {
    const [value, result] = [decode(json), check(schema, decode(json), "")];
    const gaps = gapsOf(value, result, []);
    const again = gaps.length > 0 && check(schema, decode(json), "");
    if (gaps.every((path) => isDeepStrictEqual(at(result, path), at(again, path)))) return json;
    const full = withDefaults(schema, value, result);
    return full === value ? json : encodeWithErrors(full, "value");
  } catch {
    onRefusal();
    return json; // The receiver reports the refusal.
  }
}

type Path = string[];

const isContainer = (value: unknown): value is Record<string, unknown> =>
  Array.isArray(value) || Object.prototype.toString.call(value) === "[object Object]";

const at = (value: unknown, path: Path) => path.reduce((part, key) => Object(part)[key], value);

/** Returns the paths at which a value has nothing, and a result has something that can be stored. */
function gapsOf(value: unknown, result: unknown, path: Path): Path[] {
  if (value === undefined) return result !== undefined && isStorable(result) ? [path] : [];
  if (value === result || !isContainer(value) || !isContainer(result)) return [];
  if (Array.isArray(value) !== Array.isArray(result)) return [];
  if (Array.isArray(value) && value.length !== result.length) return [];
  return Object.keys(result).flatMap((key) => gapsOf(value[key], result[key], [...path, key]));
}

/** Returns a copy of a value that has the parts of a result at some paths. */
function filled(value: unknown, result: unknown, paths: Path[]): unknown {
  if (paths.length === 0) return value;
  if (value === undefined) return result;
  const below = new Map<string, Path[]>();
  for (const [key = "", ...rest] of paths) {
    if (!below.get(key)?.push(rest)) below.set(key, [rest]);
  }
  const copy = Array.isArray(value) ? [...value] : { ...(value as object) };
  for (const [key, rest] of below) {
    Reflect.set(copy, key, filled(at(value, [key]), at(result, [key]), rest));
  }
  return copy;
}

export function isStorable(value: unknown): boolean {
  try {
    encode(value);
    return true;
  } catch {
    return false;
  }
}

/** Returns whether a schema makes a result of a value, or at least its part at a path. */
export function gives(
  schema: Schema<unknown>,
  value: unknown,
  result: unknown,
  path: Path = [],
): boolean {
  try {
    return isDeepStrictEqual(at(check(schema, value, ""), path), at(result, path));
  } catch {
    return false;
  }
}

export function accepts(schema: Schema<unknown> | undefined, value: unknown): boolean {
  try {
    check(schema, value, "");
    return true;
  } catch {
    return false;
  }
}
