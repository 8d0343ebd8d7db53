/** The recorded form of an error, and the copy that code gets from it. */

import { types } from "node:util";
import * as errors from "./errors.js";
import { explainPrivateFields, inherited, privateGetters } from "./private-fields.js";
import { decode, encode, type Json, parseJson } from "./values.js";

/** An error as the host protocol carries it. */
export interface Failure {
  type: string;
  message: string;
  stack?: string | undefined;
  data?: Json | undefined;
  cause?: Failure | undefined;
}

/** A failure as the HTTP API reports it. */
export interface FailureInfo {
  type: string;
  message: string;
  notes?: string[];
  cause?: FailureInfo | null;
}

export type ErrorClass = abstract new (...parameters: never[]) => Error;

const CAUSES_MAX = 8;
/** For all the `AggregateError`s of one failure together, which may contain each other. */
const MEMBERS_MAX = 1000;
/** The engine keeps 64 KiB of an error's fields, and cuts longer ones so that none can be read. */
const DATA_BYTES_MAX = 63 * 1024;
/** Of a step worker's error, it keeps 32 KiB for the stack and the fields together. */
export const TRACEBACK_BYTES_MAX = 31 * 1024;
const TEXT_MAX = 16_384;
const FIELDS_MAX = 65_536;
/** Precedes the fields of an error in the traceback of the step protocol, which has no other place. */
const DATA_MARK = "\nData: ";
const CREDENTIAL = /auth|cookie|credential|key$|passw|secret|token/i;

// A bundler may have renamed the classes, but the engine and the journal know them by these names.
for (const [value, one] of Object.entries(errors)) Object.defineProperty(one, "name", { value });

const builtIn = [
  Error,
  AggregateError,
  RangeError,
  ReferenceError,
  SyntaxError,
  TypeError,
  URIError,
];
const standard = new Map<string, ErrorClass>(
  [...builtIn, ...Object.values(errors)].map((one) => [one.name, one]),
);
/** The kinds of `EngineError` that have no class here, so programs may register these names. */
const ENGINE_ERRORS = new Set([
  "AcknowledgedDataLost",
  "DirectoryRefused",
  "NoQuorum",
  "NotInitialised",
  "NotPrimary",
  "Overloaded",
  "RunStoreDamaged",
  "StorageFull",
  "UnknownLimit",
  "UnknownQueue",
  "UpgradeRequired",
]);
const registered = new Map<string, ErrorClass>();

/**
 * Makes errors of a class come back as instances of it, with their fields.
 *
 * The journal has the class under `name`. Give that if a bundler renames your classes.
 */
export function registerError(errorClass: ErrorClass, name: string = errorClass.name): void {
  if ((registered.get(name) ?? standard.get(name) ?? errorClass) !== errorClass) {
    throw new TypeError(`another error class has the name ${name}; pass a name of your own`);
  }
  registered.set(name, errorClass);
}

const shortened = (text: unknown): string => String(text).slice(0, TEXT_MAX).toWellFormed();

/** What a failure may hold: the members that are left, and the bytes for each error's fields. */
interface Room {
  members: number;
  readonly bytes: number;
}

/** Returns the recorded form of anything that code has thrown. */
export function failureOf(thrown: unknown, bytes = DATA_BYTES_MAX): Failure {
  return partOf(thrown, 0, { members: MEMBERS_MAX, bytes });
}

function partOf(thrown: unknown, depth: number, room: Room): Failure {
  try {
    // Under a test runner such as Jest, Node's own errors have the `Error` of another realm.
    if (thrown instanceof Error || types.isNativeError(thrown))
      return recorded(thrown, depth, room);
    const isRecord = typeof thrown === "object" && thrown !== null && !(Symbol.iterator in thrown);
    const data = isRecord ? fieldsOf(thrown, false) : undefined;
    return { type: "Error", message: shortened(describe(thrown)), data };
  } catch {
    return { type: "Error", message: "an error whose name, message or cause cannot be read" };
  }
}

function recorded(thrown: Error, depth: number, room: Room): Failure {
  const known = [...registered].find(([, one]) => one === thrown.constructor)?.[0];
  const type = known ?? (shortened(thrown.name) || "Error");
  const data = fieldsOf(thrown, known !== undefined);
  if (thrown.name !== type) data.name = shortened(thrown.name);
  const stack = thrown.stack === undefined ? undefined : shortened(thrown.stack);
  if (thrown instanceof AggregateError && Array.isArray(thrown.errors)) {
    const kept = thrown.errors.slice(0, depth < CAUSES_MAX ? room.members : 0);
    room.members -= kept.length;
    const members = Array.from(kept, (one) => partOf(one, depth + 1, room));
    const bytes = room.bytes - sizeOf([stack, data]);
    data.errors = fitted(members, thrown.errors.length, bytes) as unknown as Json;
  }
  const hasCause = thrown.cause !== undefined && depth < CAUSES_MAX;
  return {
    type,
    message: shortened(thrown.message),
    stack,
    data: Object.keys(data).length > 0 ? data : undefined,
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

/** The errors of libraries often hold a request with its credentials, so they keep only scalars. */
function fieldsOf(error: object, isRegistered: boolean): Record<string, Json> {
  const fields: Record<string, Json> = {};
  let room = FIELDS_MAX;
  const getters = isRegistered
    ? privateGetters(error).filter((name) => !CREDENTIAL.test(name))
    : [];
  for (const name of [...Object.keys(error), ...getters]) {
    if (["name", "message", "stack", "cause", "__proto__"].includes(name)) continue;
    try {
      const value: unknown = Reflect.get(error, name);
      const isScalar = typeof value !== "object" || value === null;
      if (!isRegistered && (!isScalar || CREDENTIAL.test(name))) continue;
      const json = encode(value);
      const size = JSON.stringify(json).length;
      if (size > room) continue;
      room -= size;
      fields[name.toWellFormed()] = json;
    } catch {
      // A field that cannot be stored must not hide the error itself.
    }
  }
  return fields;
}

/** Returns an error's stack and fields as one text, from which `errorOf` takes them again. */
export function tracebackOf({ stack, data }: Failure): string | undefined {
  return data === undefined ? stack : (stack ?? "") + DATA_MARK + JSON.stringify(data);
}

function withoutTraceback(failure: Failure): Failure {
  const at = failure.data === undefined ? (failure.stack?.lastIndexOf(`${DATA_MARK}{`) ?? -1) : -1;
  const data = at < 0 ? undefined : dataOf(failure.stack?.slice(at + DATA_MARK.length));
  return data ? { ...failure, stack: failure.stack?.slice(0, at), data } : failure;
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

/** Returns a copy of a recorded error. It does not call the constructor of the error's class. */
export function errorOf(failure: Failure): Error {
  const { type, message, stack, data, cause } = withoutTraceback(failure);
  const error = new Error(message, cause ? { cause: errorOf(cause) } : undefined);
  const errorClass = registered.get(type) ?? standard.get(type);
  if (errorClass) Object.setPrototypeOf(error, errorClass.prototype);
  const define = (name: string, value: unknown, enumerable: boolean) =>
    Object.defineProperty(error, name, { value, enumerable, writable: true, configurable: true });
  define("name", type, false);
  // A traceback from Python has only its frames.
  const whole = stack?.startsWith(" ") ? `${type}: ${message}\n${stack}` : stack;
  define("stack", whole ?? `${type}: ${message}`, false);
  const members = inherited(error);
  for (const [name, value] of Object.entries(data ?? {})) {
    if (name === "errors" && error instanceof AggregateError) {
      define(name, (value as unknown as Failure[]).map(errorOf), false);
    } else {
      define(name, decode(value), name !== "name" && !members.get(name)?.get);
    }
  }
  if (registered.has(type)) explainPrivateFields(error);
  return error;
}

/** Returns the error of an engine's answer. */
export function errorOfApi({ type, message }: Failure, cause?: FailureInfo | null): Error {
  const error = errorOf({ type, message, cause: cause ? failureOfInfo(cause) : undefined });
  Error.captureStackTrace(error);
  if (standard.has(type)) return error;
  const base = ENGINE_ERRORS.has(type) ? errors.EngineError : errors.FuseeError;
  return Object.setPrototypeOf(error, base.prototype);
}

function failureOfInfo({ type, message, notes = [], cause }: FailureInfo): Failure {
  const note = (prefix: string) =>
    notes.find((one) => one.startsWith(prefix))?.slice(prefix.length);
  return {
    type,
    message,
    stack: note("Stack: "),
    data: dataOf(note("Data: ")),
    cause: cause ? failureOfInfo(cause) : undefined,
  };
}
