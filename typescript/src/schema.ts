/** Checks of input with a Standard Schema, the interface that zod, valibot and others share. */

import { PayloadMismatch } from "./errors.js";
import { segment } from "./values.js";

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
  throw new PayloadMismatch(lines.join("; "));
}
