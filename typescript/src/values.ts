/**
 * Values, and their form in JSON.
 *
 * Plain JSON is stored as it is. Any other supported value becomes a tag, such as
 * `{"$js": ["date", "2030-01-01T00:00:00.000Z"]}`. A tag is plain JSON to the engine, so it
 * arrives unchanged on every route. An object that has a reserved key becomes a tag too, so that
 * no user data can be mistaken for one.
 */

import { types } from "node:util";
import { aiResultOf, builtInReaderOf, cutTextName, typedArrayName } from "./built-in-classes.js";
import { readerOf, registrationOf, writers } from "./converters.js";
import { DecodeError, EncodeError, PayloadTooLarge } from "./errors.js";
import { errorOf, type Failure, passedFailureOf, returnedFailureOf } from "./failures.js";
import { type Hidden, HiddenProperties, withHidden } from "./hidden-properties.js";
import { type LossReporter, lossOfArrayClass, lossOfMethod, lossOfProperties } from "./losses.js";
import { builtinOf, isError, isPlainDate, prototypesOf } from "./realms.js";

/** What `JSON.parse` can return. */
export type Json = null | boolean | number | string | Json[] | { [key: string]: Json };

const TAG = "$js";
const PYTHON_TAG = "$fusee";
/** An error is stored like an instance with this converter, so other languages get its plain form. */
const ERROR_CLASS = "$error";
/** The HTTP API reads 64 levels, of which a request's own fields take up to four. */
const DEPTH_MAX = 60;
/** Further down, the levels of a tag with hidden properties might exceed that. */
const HIDDEN_DEPTH_MAX = 12;
/** From here on, JavaScript prints a number with an exponent, which Python reads as a float. */
const EXPONENT_FROM = 1e21;

/** Twice what the engine stores. A far larger value would not even fit in a message to the host. */
const CHARACTERS_MAX = 8 * 1024 * 1024;

/** How many losses of one value are reported. */
const LOSSES_MAX = 8;

/** At most the length of the JSON of what the present `encode` has seen. */
let characters = 0;
/** Whether the present `encode` has called a converter. */
let hasConverted = false;
/** What the copy of the present `encode` lacks. */
let losses: readonly string[] | undefined;
/** Whether the present `encode` is that of a step's input, or of a result. */
let takesErrors = false;
/** Present while `encodeWholeResult` runs. */
let hiddenProperties: HiddenProperties | undefined;
/** Whether the caller is inside `withFormerRules`. */
let isFormer = false;

/** The errors for stored values that the present converters cannot read. */
const converterErrors = new WeakSet<object>();

/** Unlike `Object.hasOwn`, this costs nothing in a `for...in` loop. */
const hasOwn = Object.prototype.hasOwnProperty;

const tag = (...parts: Json[]): Json => ({ [TAG]: parts });

/**
 * Returns a copy of a value as JSON, and tells the reporter what that copy lacks.
 *
 * Throws an `EncodeError` with the path of a refused field.
 */
export function encode(value: unknown, where = "value", reporter?: LossReporter): Json {
  try {
    characters = 0;
    hasConverted = false;
    losses = undefined;
    const json = lower(value, [], 0);
    if (hasConverted) decode(json); // The journal must get no value that a replay cannot read.
    if (losses) reportLosses(losses, where, reporter);
    return json;
  } catch (error) {
    if (isConverterError(error)) throw new EncodeError(`cannot store ${where}: ${error.message}`);
    if (error instanceof TooLarge) {
      throw new PayloadTooLarge(`${where} has more than 4 MiB; store large data elsewhere`);
    }
    if (!(error instanceof Refusal)) throw error;
    throw new EncodeError(`cannot store ${where}${error.path}: ${error.message}`);
  }
}

/** Like `encode`, but the value may hold errors. */
export function encodeWithErrors(value: unknown, where: string, reporter?: LossReporter): Json {
  takesErrors = true;
  try {
    return encode(value, where, reporter);
  } finally {
    takesErrors = false;
  }
}

/** Like `encodeWithErrors`, but keeps properties that are not enumerable, and all the data of errors. */
export function encodeWholeResult(value: unknown, where: string, reporter?: LossReporter): Json {
  hiddenProperties = new HiddenProperties();
  try {
    return encodeWithErrors(value, where, reporter);
  } finally {
    hiddenProperties = undefined;
  }
}

/** Returns whether an encoded value is an object, and no tag. */
export function isPlainObject(json: Json): json is Record<string, Json> {
  const isObject = typeof json === "object" && json !== null && !Array.isArray(json);
  return isObject && !Object.hasOwn(json, TAG);
}

function reportLosses(found: readonly string[], where: string, reporter?: LossReporter): void {
  for (const loss of found) reporter?.reportLoss(`the stored copy of ${where} ${loss}`);
}

/** Returns a lower bound of the length of the JSON that the latest `encode` has returned. */
export function encodedSize(): number {
  return characters;
}

/** Calls a function in which `encode` refuses what it refused at format level 6, in the same words. */
export function withFormerRules<T>(code: () => T): T {
  isFormer = true;
  try {
    return code();
  } finally {
    isFormer = false;
  }
}

/** Like `encode`, for a value that the engine itself reads as a number or a time. */
export function encodeOption(value: unknown, where: string): Json {
  if ((typeof value === "number" || types.isDate(value)) && !Number.isFinite(Number(value))) {
    throw new EncodeError(`cannot store ${where}: it is ${value}`);
  }
  const json = encode(typeof value === "string" ? value.toWellFormed() : value, where);
  if (hasConverted) throw new EncodeError(`cannot store ${where}: pass a number or a string`);
  return json;
}

/** Returns whether `decode` has thrown an error because a converter is missing or has failed. */
export function isConverterError(error: unknown): error is DecodeError {
  return converterErrors.has(error as object);
}

class Refusal extends Error {
  path = "";
}

class TooLarge extends Error {}

function count(length: number): void {
  characters += length;
  if (characters > CHARACTERS_MAX) throw new TooLarge();
}

function note(loss: string): void {
  if (!loss) return;
  const known = losses ?? [];
  if (known.length < LOSSES_MAX && !known.includes(loss)) losses = [...known, loss];
}

/** Lowers what a converter or `toJSON` has returned. Its author has chosen what that keeps. */
function lowerOwnForm(form: unknown, parents: object[], depth: number): Json {
  const known = losses;
  const json = lower(form, parents, depth);
  losses = known;
  return json;
}

function checkedText(text: string): string {
  count(text.length + 2);
  if (text.isWellFormed()) return text;
  throw new Refusal("the string has half of a surrogate pair; call toWellFormed() on it");
}

function lower(value: unknown, parents: object[], depth: number): Json {
  if (typeof value === "string") {
    return value.isWellFormed() || isFormer
      ? checkedText(value)
      : tag("class", cutTextName(value), checkedText(value.toWellFormed()));
  }
  count(2);
  switch (typeof value) {
    case "boolean":
      return value;
    case "number":
      if (!Number.isFinite(value)) {
        if (isFormer) throw new Refusal(`it is ${value}; use null or a string`);
        return tag("number", String(value));
      }
      // Python would read the digits of such a number as an integer with another value.
      return Math.abs(value) > Number.MAX_SAFE_INTEGER && Math.abs(value) < EXPONENT_FROM
        ? tag("number", String(value))
        : value + 0; // The sum turns -0 into 0, as JSON does.
    case "bigint":
      return tag("bigint", String(value));
    case "undefined":
      return tag("undefined");
    case "object":
      break;
    default:
      throw new Refusal(`it is a ${typeof value}; pass plain data`);
  }
  if (value === null) return null;
  if (parents.includes(value)) throw new Refusal("it contains itself; remove the cycle");
  if (depth >= DEPTH_MAX) throw new Refusal("it is nested too deeply; flatten it");
  parents.push(value);
  const lowered = lowerObject(value, parents, depth);
  parents.pop();
  return lowered;
}

/** Adds a field to the path of a refusal. */
function within(error: unknown, key: string | number, prefix = ""): unknown {
  if (error instanceof Refusal) error.path = prefix + segment(key) + error.path;
  return error;
}

function lowerObject(value: object, parents: object[], depth: number): Json {
  const prototype = Object.getPrototypeOf(value);
  if (prototype === Array.prototype && Array.isArray(value))
    return lowerArray(value, parents, depth);
  const builtin = prototype === Object.prototype ? "Object" : kindOf(prototype);
  return builtin === "Object"
    ? lowerFields(value, parents, depth)
    : lowerInstance(value, builtin, parents, depth);
}

function lowerFields(value: object, parents: object[], depth: number): Json {
  if (
    "toJSON" in value &&
    !isFormer &&
    typeof value.toJSON === "function" &&
    isEnumerable(value, "toJSON")
  ) {
    return lowerOwnForm(value.toJSON(), parents, depth + 1);
  }
  const symbols = Object.getOwnPropertySymbols(value);
  for (const symbol of symbols) {
    if (isData(value, symbol)) throw new Refusal("it has a symbol as a key; use a string");
    if (isEnumerable(value, symbol)) note(lossOfMethod(symbol));
  }
  const isReserved =
    (TAG in value && Object.hasOwn(value, TAG)) ||
    (PYTHON_TAG in value && Object.hasOwn(value, PYTHON_TAG));
  const copy: Record<string, Json> =
    symbols.length > 0 ? Object.fromEntries(Object.entries(value)) : { ...value };
  let keys = 0;
  for (const key in copy) {
    if (!hasOwn.call(copy, key)) continue;
    const item = copy[key];
    keys++;
    try {
      checkedText(key);
      const lowered = lower(item, parents, depth + (isReserved ? 4 : 1));
      if (!Object.is(lowered, item)) copy[key] = lowered;
    } catch (error) {
      throw within(error, key);
    }
  }
  const json = isReserved ? tag("object", Object.entries(copy)) : copy;
  const hasHidden = hiddenProperties && Object.getOwnPropertyNames(value).length > keys;
  return hasHidden ? lowerHidden(value, json, depth) : json;
}

/** Adds the hidden properties of an object to its lowered form. */
function lowerHidden(value: object, json: Json, depth: number): Json {
  const hidden = depth <= HIDDEN_DEPTH_MAX && hiddenProperties?.of(value);
  return hidden ? tag("hidden", json, lowerOwnForm(hidden, [], depth + 2)) : json;
}

function lowerArray(value: unknown[], parents: object[], depth: number): Json {
  // `Object.keys` would make a string of each index.
  if (Object.values(value).length > value.length) {
    throw new Refusal("the array has named properties; copy its items with [...array]");
  }
  const items: Json[] = [];
  try {
    for (const item of value) items.push(lower(item, parents, depth + 1));
  } catch (error) {
    throw within(error, items.length);
  }
  return items;
}

function lowerInstance(
  value: object,
  builtin: string | undefined,
  parents: object[],
  depth: number,
): Json {
  const child = (item: unknown, at: number, levels: number, prefix: string): Json => {
    try {
      return lower(item, parents, depth + levels);
    } catch (error) {
      throw within(error, at, prefix);
    }
  };
  const prototype = Object.getPrototypeOf(value);
  const converter = builtin === "Array" || isFormer ? undefined : writers.get(prototype);
  if (converter) {
    let stored: unknown;
    try {
      stored = converter.encode(value);
    } catch (error) {
      throw new Refusal(`the converter "${converter.name}" has thrown ${error}`);
    }
    hasConverted = true;
    return tag("class", converter.name, lowerOwnForm(stored, parents, depth + 2));
  }
  if (Array.isArray(value) && (builtin === "Array" || !isFormer)) {
    note(lossOfArrayClass(value));
    return lowerHidden(value, lowerArray(value, parents, depth), depth);
  }
  if (isPlainDate(value)) {
    note(lossOfProperties(value, "Date"));
    if (!Number.isNaN(value.getTime())) return tag("date", value.toISOString());
    if (isFormer) throw new Refusal("it is an invalid Date");
    return tag("date", "Invalid Date");
  }
  if (builtin === "Uint8Array" || builtin === "Buffer") {
    const name = builtin === "Buffer" ? "buffer" : "bytes";
    count((value as Uint8Array).length);
    return tag(name, Buffer.from(value as Uint8Array).toString("base64"));
  }
  const arrayName = !isFormer && typedArrayName(builtin);
  if (arrayName) {
    const items = Array.from(value as Iterable<unknown>, (item, at) => child(item, at, 3, ""));
    return tag("class", arrayName, items);
  }
  if (builtin === "Set" || builtin === "Map") note(lossOfProperties(value, builtin));
  if (builtin === "Set") {
    const items = Array.from(value as Set<unknown>, (item, at) => child(item, at, 3, ".values()"));
    return tag("set", items);
  }
  if (builtin === "Map") {
    const entries = Array.from(value as Map<unknown, unknown>, ([key, item], at) => [
      child(key, at, 4, ".keys()"),
      child(item, at, 4, ".values()"),
    ]);
    return tag("map", entries);
  }
  if (takesErrors && isError(value)) return lowerError(value);
  if (types.isPromise(value)) throw new Refusal("it is a Promise; await it first");
  if (isFormer) {
    const name = prototype.constructor?.name || "a class";
    throw new Refusal(`it is an instance of ${name}; copy its fields into a plain object`);
  }
  const fields = aiResultOf(value, prototypesOf(value));
  if (fields) return lowerFields(fields, parents, depth);
  // A minified library, such as Prisma's Decimal, has its real name only in this property.
  const label = Object.getOwnPropertyDescriptor(prototype, Symbol.toStringTag)?.value;
  const name = String(label || value.constructor?.name || "UnnamedClass");
  if (name === "Object") {
    throw new Refusal("it inherits from another object; copy its fields into a plain object");
  }
  throw new Refusal(`it is an instance of ${name}; add ${registrationOf(value, name)}`);
}

/** The record of an error calls `encode` for its fields, which resets the state of the present call. */
function lowerError(error: Error): Json {
  const state = { characters, hasConverted, losses, hiddenProperties };
  const formOf = hiddenProperties ? returnedFailureOf : passedFailureOf;
  [takesErrors, hiddenProperties] = [false, undefined];
  const text = JSON.stringify(formOf(error));
  takesErrors = true;
  ({ characters, hasConverted, losses, hiddenProperties } = state);
  count(text.length);
  return tag("class", ERROR_CLASS, JSON.parse(text));
}

/** An object without a prototype gets no tag, because other languages read it as plain JSON. */
function kindOf(prototype: object | null): string | undefined {
  return prototype ? builtinOf(prototype) : "Object";
}

/** A method under a symbol, such as the one with which an ORM prints its rows, is no data. */
function isData(value: object, key: symbol): boolean {
  return isEnumerable(value, key) && (isFormer || typeof Reflect.get(value, key) !== "function");
}

function isEnumerable(value: object, key: PropertyKey): boolean {
  return Object.prototype.propertyIsEnumerable.call(value, key);
}

/**
 * Returns an encoded value for a language that has no `undefined` and no converters.
 *
 * As with `JSON.stringify`, an undefined field is left out, and any other `undefined` becomes `null`.
 * An instance becomes what its converter has returned, and NaN or an infinity becomes its text.
 */
export function forOtherLanguage(json: Json): Json {
  if (typeof json !== "object" || json === null) return json;
  if (Array.isArray(json)) return json.map(forOtherLanguage);
  const [name, body, stored] = (json[TAG] ?? []) as Json[];
  if (name === "undefined") return null;
  if (name === "class") return forOtherLanguage(stored as Json);
  if (name === "number" && !Number.isFinite(Number(body))) return body as Json;
  const fields = Object.entries(json).filter(([, item]) => !isUndefined(item));
  return Object.fromEntries(fields.map(([key, item]) => [key, forOtherLanguage(item)]));
}

function isUndefined(json: Json): boolean {
  return Object(json)[TAG]?.[0] === "undefined";
}

/** Returns how code names a field: `.total`, `[0]` or `["first name"]`. */
export function segment(key: string | number): string {
  return typeof key === "string" && /^[A-Za-z_$][\w$]*$/.test(key)
    ? `.${key}`
    : `[${JSON.stringify(key)}]`;
}

/** Returns a new copy of the value that `encode`, or Python, has written. */
export function decode(json: unknown): unknown {
  if (typeof json !== "object" || json === null) return json;
  if (Array.isArray(json)) return json.map(decode);
  const fields = json as Record<string, unknown>;
  if (isFlat(fields)) return { ...fields };
  if (TAG in fields && Object.hasOwn(fields, TAG)) return decodeTag(fields[TAG]);
  if (PYTHON_TAG in fields && Object.hasOwn(fields, PYTHON_TAG)) {
    return decodePythonTag(fields[PYTHON_TAG]);
  }
  return decodeFields(fields);
}

/** Most objects have neither a reserved key nor a nested object. One pass shows both. */
function isFlat(fields: Record<string, unknown>): boolean {
  for (const key in fields) {
    const item = fields[key];
    if (key === TAG || key === PYTHON_TAG || (typeof item === "object" && item !== null)) {
      return false;
    }
  }
  return true;
}

function decodeFields(fields: object): object {
  const copy: Record<string, unknown> = { ...fields };
  for (const key in copy) {
    const item = copy[key];
    if (typeof item === "object" && hasOwn.call(copy, key)) copy[key] = decode(item);
  }
  return copy;
}

function decodeTag(parts: unknown): unknown {
  const [name, body, stored] = Array.isArray(parts) ? parts : [];
  if (name === "undefined") return undefined;
  if (name === "hidden" && Array.isArray(stored)) {
    return withHidden(decode(body) as object, decode(stored) as Hidden);
  }
  if (typeof body === "string") {
    if (name === "class" && body === ERROR_CLASS) return errorOf(stored as Failure);
    if (name === "class") return instanceOf(body, decode(stored));
    if (name === "date") return new Date(body);
    if (name === "number") return Number(body);
    if (name === "bigint" && /^-?\d+$/.test(body)) return BigInt(body);
    if (name === "buffer") return Buffer.from(body, "base64");
    if (name === "bytes") return new Uint8Array(Buffer.from(body, "base64"));
  } else if (Array.isArray(body)) {
    if (name === "set") return new Set(body.map(decode));
    const entries = body.map(decode) as [string, unknown][];
    if (name === "map" && entries.every(Array.isArray)) return new Map(entries);
    if (name === "object" && entries.every(Array.isArray)) return Object.fromEntries(entries);
  }
  throw new DecodeError(`this is no tag of a value: ${JSON.stringify(parts).slice(0, 80)}`);
}

function instanceOf(name: string, stored: unknown): unknown {
  const builtIn = builtInReaderOf(name);
  if (builtIn) return builtIn(stored);
  const converter = readerOf(name);
  let problem = "is missing; call registerConverter with that name";
  try {
    if (converter) return converter.decode(stored);
  } catch (error) {
    problem = `cannot read its stored value: ${error}`;
  }
  const error = new DecodeError(`the converter "${name}" ${problem}`);
  converterErrors.add(error);
  throw error;
}

/** Reads a tag of Python as its plain form, which is also what the HTTP API sends for it. */
function decodePythonTag(parts: unknown): unknown {
  if (!Array.isArray(parts)) return { [PYTHON_TAG]: decode(parts) };
  const [name, body, fields] = parts;
  if (name === "dict") return decodeFields(body);
  return decode(name === "object" ? fields : body);
}

/** Matches every integer above 2^53, but no time in microseconds. */
const LONG_NUMBER = /\d{17}|9\d{15}/;
const STRING_OR_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g;

/** Parses JSON. An integer that a `number` cannot hold becomes the tag of a `bigint`. */
export function parseJson(text: string): unknown {
  if (!LONG_NUMBER.test(text)) return JSON.parse(text);
  return JSON.parse(
    text.replace(STRING_OR_NUMBER, (token) =>
      /^-?\d+$/.test(token) && !Number.isSafeInteger(Number(token))
        ? JSON.stringify(tag("bigint", token))
        : token,
    ),
  );
}
