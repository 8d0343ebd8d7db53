/** The recorded form of an error, and the copy that code gets from it. */

import {
  type ErrorClass,
  knownBaseOf,
  registeredClass,
  registeredNameOf,
  standardClass,
} from "./error-classes.js";
import { completeCopy, lineageOf, plainPartOf } from "./error-copies.js";
import { FuseeError } from "./errors.js";
import { ERROR_BASES } from "./generated/errors.js";
import { explainPrivateFields, inherited, privateGetters } from "./private-fields.js";
import { isAggregateError, isError } from "./realms.js";
import { decode, encode, type Json, parseJson } from "./values.js";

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
/** Precedes the fields of an error in the traceback of the step protocol, which has no other place. */
const DATA_MARK = "\nData: ";
/** In such a traceback, this line before the fields stands for `exact`. */
const EXACT_MARK = "\nExact data";
const CREDENTIAL = /auth(?!or(?!i[sz]))|cookie|credential|key$|passw|secret|token/i;

function maybeCredential(name: string, value: unknown): boolean {
  const isCount = typeof value === "number" && /tokens/i.test(name);
  return CREDENTIAL.test(name) && typeof value !== "boolean" && !isCount;
}

const shortened = (text: unknown): string => String(text).slice(0, TEXT_MAX).toWellFormed();

/** What a failure may hold: the members that are left, and the bytes for each error's fields. */
interface Room {
  members: number;
  readonly bytes: number;
  /** Only copies keep their stacks, because a replay has other frames than the first execution. */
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
  return partOf(error, 0, { members: MEMBERS_MAX, bytes: DATA_BYTES_MAX, isReplayed: true });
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
  const hasStack = thrown.stack !== undefined && (!room.isReplayed || copies.has(thrown));
  let stack = hasStack ? shortened(thrown.stack) : undefined;
  if (hasOneRoom) stack &&= Buffer.from(stack).toString("utf8", 0, room.bytes / 2);
  const lineage = known === undefined && !room.isReplayed ? lineageOf(thrown) : [];
  const hasLineage = lineage.length > 0 && !standardClass(lineage[0] as string);
  const bytes =
    room.bytes - (hasOneRoom ? sizeOf([stack]) : 0) - (hasLineage ? sizeOf(lineage) : 0);
  const data = fieldsOf(thrown, isRegistered, { ...room, bytes });
  if (hasLineage) data[LINEAGE] = lineage;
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

/** The errors of libraries often hold a request with its credentials, so they keep only plain data. */
function fieldsOf(error: object, isRegistered: boolean, room: Room): Record<string, Json> {
  const fields: Record<string, Json> = {};
  const lost: string[][] = [];
  const getters = isRegistered
    ? privateGetters(error).filter((name) => !CREDENTIAL.test(name))
    : [];
  for (const name of [...Object.keys(error), ...getters]) {
    if (["name", "message", "stack", "cause", "__proto__"].includes(name)) continue;
    try {
      const value: unknown = Reflect.get(error, name);
      const isLeftOut = room.isReplayed && typeof value === "object" && value !== null;
      if (!isRegistered && isLeftOut) continue;
      const kept = isRegistered ? value : plainPartOf(value, [name], lost, maybeCredential);
      if (kept !== undefined || value === undefined) fields[name.toWellFormed()] = encode(kept);
    } catch {
      lost.push([name]); // A field that cannot be stored must not hide the error itself.
    }
  }
  // The largest fields go first, so that a response's body does not displace its status.
  let excess = sizeOf(fields) + (lost.length > 0 ? sizeOf({ [LOST]: lost }) : 0) - room.bytes;
  const sizes = Object.entries(fields).map(([name, json]) => ({
    name,
    size: sizeOf(name) + sizeOf(json),
  }));
  for (const { name, size } of sizes.sort((a, b) => b.size - a.size)) {
    if (excess <= 0) break;
    delete fields[name];
    lost.push([name]);
    excess -= size - sizeOf([name]);
  }
  if (lost.length > 0 && !room.isReplayed) fields[LOST] = lost.map((path) => path.map(shortened));
  return fields;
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
    ...fields
  } = (data ?? {}) as Record<string, Json>;
  const classOf = (name: string) => registeredClass(name) ?? standardClass(name);
  // A subclass that sets no name has the type "Error".
  const className =
    typeof base === "string" && (type === "Error" || !classOf(type)) && classOf(base) ? base : type;
  const errorClass = classOf(className);
  if (errorClass) Object.setPrototypeOf(error, errorClass.prototype);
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
  if (!isFormer)
    completeCopy(error, lineage as string[] | undefined, lost as string[][] | undefined);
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
