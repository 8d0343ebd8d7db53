/** What the calls on `ctx` share in taking arguments and returning results. */

import { isStorable } from "../schema.js";
import { encode, encodeWithErrors, type Json, withFormerRules } from "../values.js";
import type { Execution } from "./execution.js";

/** The patch that marks where a call has taken a value that format level 6 refuses. */
const VALUES_PATCH = "fusee-values";
const ERROR_INPUTS_LEVEL = 8;

/** Encodes a value of a call. If the SDK has refused it at format level 6, a replay does so too. */
export function encodeCall(execution: Execution, value: unknown, where: string): Json {
  if (execution.acceptsEdits) return encode(value, where, execution);
  try {
    return withFormerRules(() => encode(value, where, execution));
  } catch (refusal) {
    if (isStorable(value) && execution.patchedAlone(VALUES_PATCH))
      return encode(value, where, execution);
    throw refusal;
  }
}

/** Returns the JSON of an input. A call without one records none. */
export function inputOf(execution: Execution, value: unknown, name: string): Json | undefined {
  return value === undefined ? undefined : encodeCall(execution, value, `the input of ${name}`);
}

/** Like `inputOf`, but the input may hold errors. An older run may have caught their refusal. */
export function stepInputOf(execution: Execution, value: unknown, name: string): Json | undefined {
  return value === undefined || execution.begin.format_level < ERROR_INPUTS_LEVEL
    ? inputOf(execution, value, name)
    : encodeWithErrors(value, `the input of ${name}`, execution);
}

export function textOf(value: unknown, what: string): string {
  if (typeof value === "string") return value.toWellFormed();
  throw new TypeError(`${what} must be a string, not ${value}`);
}

/** Like `then`. As for an operation, a rejection that nobody awaits is not reported. */
export function mapped<T>(promise: Promise<unknown>, map: (value: unknown) => T): Promise<T> {
  const result = promise.then(map);
  result.catch(nothing);
  return result;
}

export function nothing(): void {}
