/**
 * The values that the SDK stores as if they had a converter. Their names begin with `$`.
 *
 * Another language therefore gets their plain form.
 */

const TYPED_ARRAYS = [
  Int8Array,
  Uint8ClampedArray,
  Int16Array,
  Uint16Array,
  Int32Array,
  Uint32Array,
  Float16Array,
  Float32Array,
  Float64Array,
  BigInt64Array,
  BigUint64Array,
];
const typedArrays = new Map<string, new (items: never) => object>(
  TYPED_ARRAYS.map((one) => [`$${one.name}`, one]),
);

const CUT_TEXT = "$text";
const LONE_SURROGATE = /\p{Surrogate}/gu;
/** The AI SDK exports only interfaces for these, whose members are all data. */
const AI_RESULT = /^Default(?!Stream)(\w+Result|Generated\w*File\w*)$/;

/** Returns the stored name of a built-in class if it is that of a typed array. */
export function typedArrayName(builtin: string | undefined): string | undefined {
  return typedArrays.has(`$${builtin}`) ? `$${builtin}` : undefined;
}

/** Returns the stored name of a text with halves of surrogate pairs, which lists those halves. */
export function cutTextName(text: string): string {
  const halves = text.matchAll(LONE_SURROGATE).map((one) => `${one.index}:${one[0].charCodeAt(0)}`);
  return [CUT_TEXT, ...halves].join(" ");
}

/** Returns the function that restores a value from its stored form, if the name is of this module. */
export function builtInReaderOf(name: string): ((stored: unknown) => unknown) | undefined {
  const typedArray = typedArrays.get(name);
  if (typedArray) return (items) => new typedArray(items as never);
  const [kind, ...halves] = name.split(" ");
  if (kind !== CUT_TEXT) return undefined;
  return (stored) => {
    const units = String(stored).split("");
    for (const [index = 0, code = 0] of halves.map((half) => half.split(":").map(Number))) {
      units[index] = String.fromCharCode(code);
    }
    return units.join("");
  };
}

/** Returns the fields and the getters' values of a result of the AI SDK, or else `undefined`. */
export function aiResultOf(value: object, prototypes: object[]): object | undefined {
  if (!AI_RESULT.test(value.constructor?.name)) return undefined;
  const getters = prototypes
    .slice(0, -1)
    .flatMap((one) => Object.entries(Object.getOwnPropertyDescriptors(one)))
    .flatMap(([name, { get }]) => (get ? [name] : []));
  const fields: Record<string, unknown> = {};
  for (const name of [...Object.keys(value), ...getters]) {
    try {
      fields[name] = Reflect.get(value, name);
    } catch {
      // The getter `output` throws if the model has given none.
    }
  }
  return fields;
}
