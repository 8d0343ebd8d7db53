/** The recorded form of an error, and the copy that code gets from it. */

import {
  type ErrorClass,
  knownBaseOf,
  registeredClass,
  registeredNameOf,
  standardClass,
} from "./error-classes.js";
import { completeCopy, lineageOf } from "./error-copies.js";
import { FuseeError } from "./errors.js";
import { ERROR_BASES } from "./generated/errors.js";
import {
  defineHidden,
  hiddenOf,
  isProbed,
  maybeCredential,
  type Path,
  plainPartOf,
} from "./plain-parts.js";
import { explainPrivateFields, inherited, privateGetters, read } from "./private-fields.js";
import { isAggregateError, isError } from "./realms.js";
import { decode, encode, isPlainObject, type Json, parseJson } from "./values.js";

/** An error as the host protocol carries it. */
export interface Failure {
  type: string;
  message: string;
  stack?: string | undefined;
  data?: Json | undefined;
  /** The class is registered, so the engine gives code its fields without masking credentials. */
  exact?: boolean | undefined;
  cause?: Failure | undefined;
}

/** A failure as the HTTP API reports it. */
export interface FailureInfo {
  type: string;
  message: string;
  stack?: string | null;
  data?: Json;
  cause?: FailureInfo | null;
}

export { type ErrorClass, registerError } from "./error-classes.js";

const CAUSES_MAX = 8;
/** For all the `AggregateError`s of one failure together, which may contain each other. */
const MEMBERS_MAX = 1000;
/** The engine keeps 64 KiB of an error's fields, and cuts longer ones so that none can be read. */
const DATA_BYTES_MAX = 63 * 1024;
/** Of a step worker's error, it keeps 32 KiB for the stack and the fields together. */
export const TRACEBACK_BYTES_MAX = 31 * 1024;
const CLASSES_MAX = 100;
const TEXT_MAX = 16_384;
/** The field that names the nearest known base of a class that is not known itself. */
const BASE = "$base";
/** For an unregistered class: the field with the names of its classes, and that with the paths of what is left out. */
const [LINEAGE, LOST] = ["$classes", "$lost"];
/** The field with the properties that are not enumerable, and that with the names of methods and getters. */
const [HIDDEN, MEMBERS] = ["$hidden", "$members"];
/** The field with the global symbols under which an error has `true`. The AI SDK knows its errors by them. */
const MARKS = "$marks";
const OWN_PLACES = ["name", "message", "stack", "cause", "__proto__"];
/** Precedes the fields of an error in the traceback of the step protocol, which has no other place. */
const DATA_MARK = "\nData: ";
/** In such a traceback, this line before the fields stands for `exact`. */
const EXACT_MARK = "\nExact data";

const shortened = (text: unknown): string => String(text).slice(0, TEXT_MAX).toWellFormed();

/** What a failure may hold: the members that are left, and the bytes for each error's fields. */
interface Room {
  members: number;
  readonly bytes: number;
  /** Only copies keep their stacks. */
  readonly omitsFrames?: true;
  /** A replay compares the form with the stored one, so it has only what level 8 has stored. */
  readonly isReplayed?: true;
}

/** The errors that `errorOf` has returned. Their stacks are recorded ones. */
const copies = new WeakSet<Error>();

/** Returns the recorded form of anything that code has thrown. */
export function failureOf(thrown: unknown, bytes = DATA_BYTES_MAX): Failure {
  return partOf(thrown, 0, { members: MEMBERS_MAX, bytes });
}

/** Returns the form of an error that workflow code passes to a step. It is the same on replay. */
export function passedFailureOf(error: Error): Failure {
  return partOf(error, 0, {
    members: MEMBERS_MAX,
    bytes: DATA_BYTES_MAX,
    omitsFrames: true,
    isReplayed: true,
  });
}

/** Returns the form of an error within a step's result, which may hold thousands. */
export function returnedFailureOf(error: Error): Failure {
  return partOf(error, 0, { members: MEMBERS_MAX, bytes: DATA_BYTES_MAX, omitsFrames: true });
}

function partOf(thrown: unknown, depth: number, room: Room): Failure {
  try {
    if (isError(thrown)) return recorded(thrown, depth, room);
    const isRecord = typeof thrown === "object" && thrown !== null && !(Symbol.iterator in thrown);
    const data = isRecord ? fieldsOf(thrown, false, room) : undefined;
    return { type: "Error", message: shortened(describe(thrown)), data };
  } catch {
    return { type: "Error", message: "an error whose name, message or cause cannot be read" };
  }
}

function recorded(thrown: Error, depth: number, room: Room): Failure {
  const known = registeredNameOf(thrown);
  const type = known ?? (shortened(thrown.name) || "Error");
  const base = known ?? knownBaseOf(thrown);
  const isRegistered = known !== undefined || (base !== undefined && !standardClass(base));
  const hasOneRoom = room.bytes === TRACEBACK_BYTES_MAX;
  const hasStack = thrown.stack !== undefined && (!room.omitsFrames || copies.has(thrown));
  let stack = hasStack ? shortened(thrown.stack) : undefined;
  if (hasOneRoom) stack &&= Buffer.from(stack).toString("utf8", 0, room.bytes / 2);
  const lineage = known === undefined && !room.isReplayed ? lineageOf(thrown) : [];
  const hasLineage = lineage.length > 0 && !standardClass(lineage[0] as string);
  const unlisted = room.isReplayed ? NOTHING : unlistedOf(thrown, isRegistered, base);
  const lists = Object.entries({
    [LINEAGE]: hasLineage ? lineage : [],
    [MEMBERS]: unlisted.members,
    [MARKS]: unlisted.marks,
  }).filter(([, names]) => names.length > 0);
  const taken = (hasOneRoom ? sizeOf([stack]) : 0) + (lists.length > 0 ? sizeOf(lists) : 0);
  const data = fieldsOf(
    thrown,
    isRegistered,
    { ...room, bytes: room.bytes - taken },
    unlisted.fields,
  );
  Object.assign(data, Object.fromEntries(lists));
  if (base !== undefined && base !== type) data[BASE] = base;
  if (thrown.name !== type) data.name = shortened(thrown.name);
  if (isAggregateError(thrown) && Array.isArray(thrown.errors)) {
    const kept = thrown.errors.slice(0, depth < CAUSES_MAX ? room.members : 0);
    room.members -= kept.length;
    const members = Array.from(kept, (one) => partOf(one, depth + 1, room));
    const left = room.bytes - sizeOf([stack, data]);
    data.errors = fitted(members, thrown.errors.length, left) as unknown as Json;
  }
  const hasCause = thrown.cause !== undefined && depth < CAUSES_MAX;
  const hasData = Object.keys(data).length > 0;
  return {
    type,
    message: shortened(thrown.message),
    stack,
    data: hasData ? data : undefined,
    exact: (hasData && isRegistered) || undefined,
    cause: hasCause ? partOf(thrown.cause, depth + 1, room) : undefined,
  };
}

const sizeOf = (value: unknown): number => Buffer.byteLength(JSON.stringify(value)) + 1;

/** Drops stacks and then members, from the end, until the rest fits. A last member counts the loss. */
function fitted(members: Failure[], total: number, bytes: number): Failure[] {
  const bare = (one: Failure): Failure => ({
    ...one,
    stack: undefined,
    cause: one.cause && bare(one.cause),
  });
  let excess = sizeOf(members) - bytes;
  const kept = members
    .toReversed()
    .map((one) => {
      if (excess <= 0) return one;
      excess -= sizeOf(one) - sizeOf(bare(one));
      return bare(one);
    })
    .reverse();
  while (excess > 0 && kept.length > 0) excess -= sizeOf(kept.pop());
  if (kept.length === total) return kept;
  return [...kept, { type: "Error", message: `${total - kept.length} more errors were left out` }];
}

function describe(thrown: unknown): string {
  try {
    return typeof thrown === "object" ? JSON.stringify(thrown) : String(thrown);
  } catch {
    return "a value that is no Error";
  }
}

/** What `Object.keys` does not show of an error. */
interface Unlisted {
  fields: Map<string, unknown>;
  members: string[];
  marks: string[];
}

const NOTHING: Unlisted = { fields: new Map(), members: [], marks: [] };

function unlistedOf(error: Error, isRegistered: boolean, base = "Error"): Unlisted {
  const { fields, members }: Omit<Unlisted, "marks"> = { fields: new Map(), members: [] };
  const known: object = isRegistered
    ? Object.getPrototypeOf(error)
    : (standardClass(base) ?? Error).prototype;
  const isNew = (name: string) => !OWN_PLACES.includes(name) && !(name in known) && !isProbed(name);
  for (const [name, { value, get }] of hiddenOf(error)) {
    if (!isNew(name) || (name === "errors" && isAggregateError(error))) continue;
    if (get || typeof value === "function") members.push(name);
    else fields.set(name, value);
  }
  for (const name of inherited(error).keys()) {
    if (!isNew(name) || /^[A-Z_]+$/.test(name)) continue; // A `DOMException` has 25 constants.
    const values = read(error, name);
    if (values.length > 0 && Object(values[0]) !== values[0]) fields.set(name, values[0]);
    else members.push(name);
  }
  const marks = Object.getOwnPropertySymbols(error)
    .filter((symbol) => Object.getOwnPropertyDescriptor(error, symbol)?.value === true)
    .flatMap((symbol) => Symbol.keyFor(symbol) ?? []);
  return { fields, members: members.map(shortened), marks: marks.map(shortened) };
}

/** The errors of libraries often hold a request with its credentials, so they keep only plain data. */
function fieldsOf(
  error: object,
  isRegistered: boolean,
  room: Room,
  hidden = NOTHING.fields,
): Record<string, Json> {
  const fields: Record<string, Json> = {};
  const lost: Path[] = [];
  const getters = isRegistered
    ? privateGetters(error).filter((name) => !maybeCredential(name))
    : [];
  const plainOf = (name: string, value: unknown): Json | undefined => {
    if (room.isReplayed && typeof value === "object" && value !== null) return undefined;
    const kept = plainPartOf(value, [name], [error], lost);
    return kept === undefined && value !== undefined ? undefined : encode(kept);
  };
  const wholeOf = (name: string, value: unknown): Json | undefined => {
    try {
      return encode(value);
    } catch (refusal) {
      if (room.isReplayed) throw refusal;
      return plainOf(name, value);
    }
  };
  for (const name of [...Object.keys(error), ...getters, ...hidden.keys()]) {
    if (OWN_PLACES.includes(name)) continue;
    try {
      const json = hidden.has(name)
        ? plainOf(name, hidden.get(name))
        : (isRegistered ? wholeOf : plainOf)(name, Reflect.get(error, name));
      if (json !== undefined) fields[name.toWellFormed()] = json;
    } catch {
      lost.push([name]); // A field that cannot be stored must not hide the error itself.
    }
  }
  dropLargest(fields, lost, room);
  for (const name of hidden.keys()) {
    if (!Object.hasOwn(fields, name)) continue;
    fields[HIDDEN] = { ...(fields[HIDDEN] as object), [name]: fields[name] as Json };
    delete fields[name];
  }
  if (lost.length > 0 && !room.isReplayed) fields[LOST] = lost.map((path) => path.map(shortened));
  return fields;
}

const bySize = (fields: Record<string, Json>) =>
  Object.entries(fields)
    .map(([name, json]) => ({ name, json, size: sizeOf(name) + sizeOf(json) }))
    .sort((a, b) => b.size - a.size);

/** The largest fields go first, so that a response's body does not displace its status. */
function dropLargest(fields: Record<string, Json>, lost: Path[], room: Room): void {
  let excess = sizeOf(fields) + (lost.length > 0 ? sizeOf({ [LOST]: lost }) : 0) - room.bytes;
  if (excess <= 0) return;
  for (const { name, json, size } of bySize(fields)) {
    if (excess <= 0) break;
    const [part] = !room.isReplayed && isPlainObject(json) ? bySize(json) : [];
    const isEnough = part && part.size - sizeOf([name, part.name]) >= excess;
    const path = isEnough ? [name, part.name] : [name];
    if (isEnough) delete (json as Record<string, Json>)[part.name];
    else delete fields[name];
    lost.push(path);
    excess -= (isEnough ? part.size : size) - sizeOf(path);
  }
}

/** Returns an error's stack and fields as one text, from which `errorOf` takes them again. */
export function tracebackOf({ stack, data, exact }: Failure): string | undefined {
  if (data === undefined) return stack;
  return (stack ?? "") + (exact ? EXACT_MARK : "") + DATA_MARK + JSON.stringify(data);
}

function withoutTraceback(failure: Failure): Failure {
  const at = failure.data === undefined ? (failure.stack?.lastIndexOf(`${DATA_MARK}{`) ?? -1) : -1;
  const data = at < 0 ? undefined : dataOf(failure.stack?.slice(at + DATA_MARK.length));
  if (!data) return failure;
  const stack = failure.stack?.slice(0, at) ?? "";
  const end = stack.endsWith(EXACT_MARK) ? -EXACT_MARK.length : undefined;
  return { ...failure, stack: stack.slice(0, end), data };
}

function dataOf(text: string | undefined): Json | undefined {
  try {
    return text === undefined ? undefined : (parseJson(text) as Json);
  } catch {
    return undefined; // The engine has shortened the text, or Python code has written it.
  }
}

/** Removes the frames from an error that the SDK gives workflow code, because a replay has others. */
export function withoutFrames<T extends Error>(error: T): T {
  error.stack = `${error.name}: ${error.message}`;
  return error;
}

/**
 * Returns a copy of a recorded error. It does not call the constructor of the error's class.
 *
 * With `isFormer`, the copy is the one that release 0.6.0 makes, which may yet replay the run.
 */
export function errorOf(failure: Failure, isFormer = false): Error {
  const { type, message, stack, data, cause } = withoutTraceback(failure);
  const error = new Error(message, cause ? { cause: errorOf(cause, isFormer) } : undefined);
  const {
    [BASE]: base,
    [LINEAGE]: lineage,
    [LOST]: lost,
    [HIDDEN]: hidden = {},
    [MEMBERS]: lacked,
    [MARKS]: marks = [],
    ...fields
  } = (data ?? {}) as Record<string, Json>;
  const classOf = (name: string) => registeredClass(name) ?? standardClass(name);
  // A subclass that sets no name has the type "Error".
  const className =
    typeof base === "string" && (type === "Error" || !classOf(type)) && classOf(base) ? base : type;
  const errorClass = classOf(className);
  // The errors of zod do not inherit from its class, whose prototype is no error.
  if (errorClass && (isFormer || !lineage || isError(errorClass.prototype))) {
    Object.setPrototypeOf(error, errorClass.prototype);
  }
  const define = (name: string, value: unknown, enumerable: boolean) =>
    Object.defineProperty(error, name, { value, enumerable, writable: true, configurable: true });
  define("name", type, false);
  // A traceback from Python has only its frames.
  const whole = stack?.startsWith(" ") ? `${type}: ${message}\n${stack}` : stack;
  define("stack", whole ?? `${type}: ${message}`, false);
  const members = inherited(error);
  for (const [name, value] of Object.entries(fields)) {
    if (name === "errors" && isAggregateError(error)) {
      define(
        name,
        (value as unknown as Failure[]).map((one) => errorOf(one, isFormer)),
        false,
      );
    } else {
      define(name, decode(value), name !== "name" && !members.get(name)?.get);
    }
  }
  if (registeredClass(className)) explainPrivateFields(error);
  if (!isFormer) {
    for (const [name, value] of Object.entries(hidden as object)) {
      defineHidden(error, name, decode(value));
    }
    for (const mark of marks as string[]) Reflect.set(error, Symbol.for(mark), true);
    completeCopy(
      error,
      lineage as string[] | undefined,
      lost as Path[] | undefined,
      lacked as string[] | undefined,
    );
  }
  copies.add(error);
  return error;
}

/** Returns the registered names under which `errorOf` restores an error, its causes and its members. */
export function classNamesOf(failure: Failure): string[] {
  const { type, data, cause } = withoutTraceback(failure);
  const { [BASE]: base, errors } = (data ?? {}) as Record<string, Json>;
  const isGroup = Array.isArray(errors) && (type === "AggregateError" || base === "AggregateError");
  const parts = [...(cause ? [cause] : []), ...(isGroup ? (errors as unknown as Failure[]) : [])];
  const own = [type, base].filter(
    (it) => typeof it === "string" && registeredClass(it),
  ) as string[];
  return [...new Set([...own, ...parts.flatMap(classNamesOf)])].slice(0, CLASSES_MAX);
}

/** Returns the error of an engine's answer. */
export function errorOfApi({ type, message }: Failure, cause?: FailureInfo | null): Error {
  const error = errorOf({ type, message, cause: cause ? failureOfInfo(cause) : undefined });
  Error.captureStackTrace(error);
  if (standardClass(type)) return error;
  return Object.setPrototypeOf(error, baseOf(type).prototype);
}

/** Returns the nearest base of an engine's error that has no class here. */
function baseOf(type: string): ErrorClass {
  const bases: Record<string, string | null> = ERROR_BASES;
  const base = Object.hasOwn(bases, type) ? bases[type] : null;
  return base ? (standardClass(base) ?? baseOf(base)) : FuseeError;
}

function failureOfInfo({ type, message, stack, data, cause }: FailureInfo): Failure {
  return {
    type,
    message,
    stack: stack ?? undefined,
    data: data ?? undefined,
    cause: cause ? failureOfInfo(cause) : undefined,
  };
}
