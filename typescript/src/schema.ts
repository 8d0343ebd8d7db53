/** Checks of input with a Standard Schema, the interface that zod, valibot and others share. */

import { isDeepStrictEqual } from "node:util";
import { PayloadMismatch } from "./errors.js";
import { segment } from "./values.js";

const ISSUES_MAX = 20;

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
  const verdict = schema["~standard"].validate(value);
  if (verdict instanceof Promise) {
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
 * refuse its own result, it is the value itself.
 */
export function storable(schema: Schema<unknown> | undefined, value: unknown, where: string) {
  if (schema === undefined) return value;
  const result = check(schema, value, where);
  const isStable = accepts(schema, result) && isDeepStrictEqual(check(schema, result, ""), result);
  return isStable ? result : value;
}

function accepts(schema: Schema<unknown> | undefined, value: unknown): boolean {
  try {
    check(schema, value, "");
    return true;
  } catch {
    return false;
  }
}
