/** The recorded form of an error, and the copy that code gets from it. */

import { types } from "node:util";
import * as errors from "./errors.js";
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
const MEMBERS_MAX = 20;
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

/** Returns the recorded form of anything that code has thrown. */
export function failureOf(thrown: unknown, depth = 0): Failure {
  try {
    // Under a test runner such as Jest, Node's own errors have the `Error` of another realm.
    if (thrown instanceof Error || types.isNativeError(thrown)) return recorded(thrown, depth);
    return { type: "Error", message: shortened(describe(thrown)) };
  } catch {
    return { type: "Error", message: "an error whose name, message or cause cannot be read" };
  }
}

function recorded(thrown: Error, depth: number): Failure {
  const known = [...registered].find(([, one]) => one === thrown.constructor)?.[0];
  const type = known ?? (shortened(thrown.name) || "Error");
  const data = fieldsOf(thrown, known !== undefined);
  if (thrown.name !== type) data.name = shortened(thrown.name);
  if (thrown instanceof AggregateError && depth === 0) {
    const members = thrown.errors.slice(0, MEMBERS_MAX).map((one) => failureOf(one, CAUSES_MAX));
    data.errors = members as unknown as Json;
  }
  const hasCause = thrown.cause !== undefined && depth < CAUSES_MAX;
  return {
    type,
    message: shortened(thrown.message),
    stack: thrown.stack === undefined ? undefined : shortened(thrown.stack),
    data: Object.keys(data).length > 0 ? data : undefined,
    cause: hasCause ? failureOf(thrown.cause, depth + 1) : undefined,
  };
}

function describe(thrown: unknown): string {
  try {
    return typeof thrown === "object" ? JSON.stringify(thrown) : String(thrown);
  } catch {
    return "a value that is no Error";
  }
}

/** The errors of libraries often hold a request with its credentials, so they keep only scalars. */
function fieldsOf(error: Error, isRegistered: boolean): Record<string, Json> {
  const fields: Record<string, Json> = {};
  let room = FIELDS_MAX;
  for (const name of Object.keys(error)) {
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
  define("stack", whole ?? error.stack?.replace(/^Error/, () => type), false);
  for (const [name, value] of Object.entries(data ?? {})) {
    if (name === "errors" && error instanceof AggregateError) {
      define(name, (value as unknown as Failure[]).map(errorOf), false);
    } else {
      define(name, decode(value), name !== "name");
    }
  }
  return error;
}

/** Returns the error of an engine's answer. */
export function errorOfApi({ type, message }: Failure, cause?: FailureInfo | null): Error {
  const error = errorOf({ type, message, cause: cause ? failureOfInfo(cause) : undefined });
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
