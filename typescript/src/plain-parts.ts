/**
 * The plain data within a value that the SDK does not store as a whole: a field of a library's error,
 * or a property that is not enumerable. The copy reports the read of anything that was left out.
 */

import { inherited } from "./private-fields.js";
import { builtinOf, prototypesOf } from "./realms.js";
import { runGlobals } from "./workflow/globals.js";

export type Path = string[];

const CREDENTIAL = /auth(?!or(?!i[sz]))|cookie|credential|key$|passw|secret|token/i;
const CREDENTIAL_HEADER = /jwt|session|signature/i;
/** Such fields lead to the request, whose body and headers may be secret. */
const REQUEST = /^(config|headers|options|params|parameters|raw.+|req|request.*)$/i;
const REQUEST_HEADER = /^(accept|authorization|cookie|host|user-agent)$/i;
/** JavaScript and loggers look for these in any object, so a read says nothing about the code. */
const PROBED = new Set(["then", "toJSON", ...Object.getOwnPropertyNames(Object.prototype)]);
const DEPTH_MAX = 8;
/** An object with more gaps is left out as a whole. */
const LOST_MAX = 100;

export function maybeCredential(name: string, value?: unknown): boolean {
  const isCount = typeof value === "number" && /tokens/i.test(name);
  return CREDENTIAL.test(name) && typeof value !== "boolean" && !isCount;
}

export const isProbed = (name: string): boolean => PROBED.has(name);

/** Returns the own properties of an object that are not enumerable. */
export function hiddenOf(owner: object): [string, PropertyDescriptor][] {
  return Object.getOwnPropertyNames(owner)
    .filter((name) => !Object.prototype.propertyIsEnumerable.call(owner, name) && !isProbed(name))
    .map((name) => [name, Object.getOwnPropertyDescriptor(owner, name) as PropertyDescriptor]);
}

/** Libraries keep the headers of a response beside its status. Those of `fetch` have no fields. */
function isResponseHeaders(name: string, value: object, owner: object): boolean {
  const has = (key: string) =>
    typeof Object.getOwnPropertyDescriptor(owner, key)?.value === "number";
  if (name !== "headers" || !(has("status") || has("statusCode"))) return false;
  const names = Object.keys(value);
  return names.length > 0 && !names.some((one) => REQUEST_HEADER.test(one));
}

/** An object that inherits nothing is plain too, such as the internals of zod. */
function kindOf(value: object): string {
  const prototype = prototypesOf(value).find((one) => Reflect.ownKeys(one).length > 0);
  return prototype ? builtinOf(prototype) : "Object";
}

/**
 * Returns the plain data of a field, or `undefined` after adding its path to `lost`.
 *
 * `owners` are the objects on that path, which begin with the error or the result.
 */
export function plainPartOf(value: unknown, path: Path, owners: object[], lost: Path[]): unknown {
  if (value === undefined) return undefined;
  const name = path.at(-1) ?? "";
  const isSecret =
    maybeCredential(name, value) || (path.at(-2) === "headers" && CREDENTIAL_HEADER.test(name));
  if (!isSecret && typeof value !== "function" && typeof value !== "symbol") {
    if (typeof value !== "object" || value === null) return value;
    const before = lost.length;
    const part = objectPartOf(value, path, owners, lost);
    if (part !== undefined && lost.length - before <= LOST_MAX) return part;
    lost.length = before;
  }
  lost.push(path);
  return undefined;
}

function objectPartOf(value: object, path: Path, owners: object[], lost: Path[]): unknown {
  const name = path.at(-1) ?? "";
  const isHeaders = isResponseHeaders(name, value, owners.at(-1) as object);
  if (path.length > DEPTH_MAX || owners.includes(value)) return undefined;
  if (REQUEST.test(name) && !isHeaders) return undefined;
  const inner = [...owners, value];
  const part = (item: unknown, key: string | number) =>
    plainPartOf(item, [...path, String(key)], inner, lost);
  const kind = kindOf(value);
  if (kind === "Date") return value;
  if (kind === "Array" || kind === "Set") {
    const items = [...(value as Iterable<unknown>)];
    const parts = items.map(part);
    // Nothing could report the read of a gap in a list.
    const hasGap = parts.some((one, at) => one === undefined && items[at] !== undefined);
    if (hasGap || (kind === "Set" && parts.some((one, at) => one !== items[at]))) return undefined;
    return kind === "Set" ? new Set(parts) : parts;
  }
  if (kind !== "Object" && !isHeaders) return undefined;
  const readers = [...inherited(value).keys()].filter((key) => /^(get|has$)/.test(key));
  for (const key of [...hiddenOf(value).map(([key]) => key), ...readers]) lost.push([...path, key]);
  const entries = Object.entries(value).map(([key, item]) => [key, part(item, key)]);
  return Object.fromEntries(entries.filter(([, item]) => item !== undefined));
}

/** Gives a copy a property that is not enumerable. */
export function defineHidden(copy: object, name: string, value: unknown): void {
  Object.defineProperty(copy, name, { value, writable: true, configurable: true });
}

/** Gives a copy a getter in place of what it lacks, which reports a diagnostic in workflow code. */
export function reportReads(copy: object, path: Path, code: string, text: string): void {
  const owner = path
    .slice(0, -1)
    .reduce((part, key) => Object.getOwnPropertyDescriptor(Object(part), key)?.value, copy);
  const key = path.at(-1) ?? "";
  if (typeof owner !== "object" || owner === null || isProbed(key)) return;
  Object.defineProperty(owner, key, {
    configurable: true,
    get: () => runGlobals()?.noteLostField(code, text),
    set(value) {
      const open = { enumerable: true, writable: true, configurable: true };
      Object.defineProperty(this, key, { value, ...open });
    },
  });
}
