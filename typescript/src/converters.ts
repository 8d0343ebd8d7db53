/** The classes whose instances the SDK stores, and the names under which the journal has them. */

import { builtinOf, prototypesOf } from "./realms.js";
import { shared } from "./shared.js";

interface Converter {
  readonly name: string;
  readonly className: string;
  encode(value: unknown): unknown;
  decode(stored: unknown): unknown;
}

/** By the prototype of a class, the converter of its first name. */
export const writers = shared("classWriters", () => new WeakMap<object, Converter>());
/** The newest converter that any copy of this package has registered under each name. */
const readersAnywhere = shared("classReaders", () => new Map<string, Converter>());
const readersHere = new Map<string, Converter>();

const STORED_BUILTINS = ["Object", "Array", "Date", "Uint8Array", "Buffer", "Set", "Map"];

/**
 * Lets the SDK store the instances of a class. A subclass needs a converter of its own.
 *
 * `encode` returns any value that the SDK can store, and `decode` makes an instance from a copy of
 * that. Both are synchronous, and depend only on their argument. The journal has the class under
 * `name`. A class may have several names, of which new values get the first.
 */
export function registerConverter<Value extends object, Stored>(
  valueClass: { readonly prototype: Value; readonly name: string },
  name: string,
  converter: { encode: (value: Value) => Stored; decode: (stored: Stored) => Value },
): void {
  const functions = [valueClass, converter?.encode, converter?.decode];
  const isName = typeof name === "string" && name !== "" && name.isWellFormed();
  if (!isName || functions.some((one) => typeof one !== "function") || !valueClass.prototype) {
    throw new TypeError("registerConverter takes a class, a name, and { encode, decode }");
  }
  const { prototype, name: className } = valueClass;
  if (STORED_BUILTINS.includes(builtinOf(prototype))) {
    throw new TypeError(`the SDK stores each ${className} itself; remove this converter`);
  }
  // A minifier may give one class another name in each bundle, but never the registered one.
  if (((readersHere.get(name)?.className ?? className) === name) !== (className === name)) {
    throw new TypeError(`the converter of another class has the name ${name}; pass another name`);
  }
  const entry: Converter = {
    name,
    className,
    encode: (value) => converter.encode(value as Value),
    decode: (stored) => converter.decode(stored as Stored),
  };
  readersHere.set(name, entry);
  readersAnywhere.set(name, entry);
  if ((writers.get(prototype)?.name ?? name) === name) writers.set(prototype, entry);
}

export function readerOf(name: string): Converter | undefined {
  return readersHere.get(name) ?? readersAnywhere.get(name);
}

/** Returns the line that registers the class of a value. */
export function registrationOf(value: object, name: string): string {
  const [encode, decode] = conversionOf(value, name);
  return `registerConverter(${name}, "${name}", { encode: (value) => ${encode}, decode: (stored) => ${decode} })`;
}

function conversionOf(value: object, name: string): [encode: string, decode: string] {
  const json = jsonOf(() => value);
  if (typeof json === "string") return ["value.toJSON()", parserOf(value, name, json)];
  if (json && "fromObject" in Object(value.constructor)) {
    return ["value.toJSON()", `${name}.fromObject(stored)`];
  }
  // A copy of the fields would lose private ones, and the state of a built-in base class.
  const hidesState = prototypesOf(value)
    .slice(0, -1)
    .some((one) => builtinOf(one) || /\.#|PrivateField|__private/.test(String(one.constructor)));
  return hidesState || Object.keys(value).length === 0
    ? ["/* its data */", `new ${name}(/* from stored */)`]
    : ["({ ...value })", `Object.setPrototypeOf(stored, ${name}.prototype)`];
}

/** Returns code that restores a value from its text. Some constructors of dates ignore a text. */
function parserOf(value: object, name: string, json: string): string {
  const valueClass = Object(value.constructor);
  const parsers: Record<string, (text: string) => object> = {
    [`${name}.fromISO(stored)`]: (text) => valueClass.fromISO(text),
    [`new ${name}(stored)`]: (text) => new valueClass(text),
    [`${name}.from(stored)`]: (text) => valueClass.from(text),
  };
  for (const [code, parse] of Object.entries(parsers)) {
    // The other text comes first, because the value may be the present time.
    if (jsonOf(() => parse("?")) !== json && jsonOf(() => parse(json)) === json) return code;
  }
  return "/* parse stored */";
}

function jsonOf(make: () => object): unknown {
  try {
    return Object(make()).toJSON?.();
  } catch {
    return undefined;
  }
}
