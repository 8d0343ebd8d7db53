import assert from "node:assert/strict";
import { test } from "node:test";
import { runInNewContext } from "node:vm";
import { registerConverter } from "fusee";

// The package exports no codec, and this file runs from build/test.
const { decode, encode, forOtherLanguage, parseJson }: typeof import("../dist/values.js") =
  await import(new URL("../../dist/values.js", import.meta.url).href);
const stored = (value: unknown) => decode(parseJson(JSON.stringify(encode(value))));

test("plain JSON is stored as it is", () => {
  const value = { a: [1, 2.5, null, true, "é😀"], b: {}, "": [[]] };
  assert.equal(JSON.stringify(encode(value)), JSON.stringify(value));
});

class Box {
  constructor(readonly content: unknown) {}

  toJSON() {
    return [this.content];
  }
}
registerConverter(Box, "Box", { encode: (box) => box.toJSON(), decode: ([one]) => new Box(one) });

let seed = 1;
const below = (bound: number) => {
  seed = (seed * 48271) % 2147483647;
  return seed % bound;
};
const pick = <T>(choices: T[]) => choices[below(choices.length)] as T;

test("another language gets generated values as from JSON.stringify", () => {
  class Rows extends Array<unknown> {}
  const make = (depth: number): unknown => {
    const items = Array.from({ length: depth === 0 ? 0 : below(4) }, () => make(depth - 1));
    const fields = Object.fromEntries(items.map((item) => [pick(["a", "", "é", "1"]), item]));
    return pick<unknown>([
      pick([null, undefined, false, "\0😀", -0, below(1e9) / 7, 1e300]),
      ...[items, Rows.from(items), Array(2), fields, new Box(fields), { toJSON: () => items }],
      Object.assign(Object.create(null), fields, { [Symbol.toPrimitive]: () => "" }),
    ]);
  };
  for (const value of Array.from({ length: 1000 }, () => [make(3)])) {
    assert.equal(JSON.stringify(forOtherLanguage(encode(value))), JSON.stringify(value));
  }
});

test("generated values come back equal", () => {
  const leaves = [
    ...[Number.NaN, Number.POSITIVE_INFINITY, Number.NEGATIVE_INFINITY],
    ...[null, undefined, true, "", '"12345678901234567890\\', 0.1 + 0.2, 2 ** 53, -(2 ** 60), 1e21],
    ...[5e-324, 7n, -(10n ** 30n), new Date(-1), new Uint8Array([0, 255]), Buffer.from("a")],
  ];
  const keys = ["a", "$js", "$fusee", "__proto__", "constructor", "1"];
  const make = (depth: number): unknown => {
    const items = Array.from({ length: depth === 0 ? 0 : below(4) }, () => make(depth - 1));
    return pick<() => unknown>([
      () => pick(leaves),
      () => items,
      () => new Box(items[0]),
      () => new Set(items),
      () => new Map(items.map((item) => [pick(leaves), item])),
      () => Object.fromEntries(items.map((item) => [pick(keys), item])),
    ])();
  };
  for (const value of [...leaves, ...Array.from({ length: 1000 }, () => make(3))]) {
    assert.deepEqual(stored(value), value);
  }
});

test("a value that would change is refused with its path", () => {
  class Money {}
  const cycle: { next: unknown[] } = { next: [] };
  cycle.next.push(cycle);
  const refused: [unknown, RegExp][] = [
    [{ lines: [{ price: new Money() }] }, /value\.lines\[0\]\.price: it is an instance of Money/],
    [{ "on done": () => {} }, /value\["on done"\]: it is a function/],
    [cycle, /value\.next\[0\]: it contains itself/],
    [new Map([["a", Symbol()]]), /value\.values\(\)\[0\]: it is a symbol/],
    [{ [Symbol()]: 1 }, /symbol as a key/],
    [/a/.exec("a"), /named properties/],
    [{ total: Promise.resolve(1) }, /value\.total: it is a Promise; await it/],
    [JSON.parse("[".repeat(61) + "]".repeat(61)), /nested too deeply/],
  ];
  for (const [value, message] of refused) {
    assert.throws(() => encode(value), { name: "EncodeError", message });
  }
});

test("an invalid Date stays invalid", () => {
  assert.ok(Number.isNaN((stored(new Date("never")) as Date).getTime()));
});

test("the line in the error registers the class, unless it would lose private state", () => {
  class User {
    joined = new Date(1);
  }
  for (const value of [new User(), new URL("http://127.0.0.1/a")]) {
    assert.throws(
      () => encode(value),
      ({ message }: Error) => {
        new Function("registerConverter", "User", message.split("; add ")[1] as string)(
          registerConverter,
          User,
        );
        return true;
      },
    );
    assert.deepEqual(stored(value), value);
  }
  class Admin extends User {
    #level = 1;
    level = () => this.#level;
  }
  assert.throws(() => encode(new Admin()), /registerConverter\(Admin, .* its data/);
});

test("a class writes under its first name, and reads under each", () => {
  const converter = { encode: () => 0, decode: (old: unknown) => new Box(old) };
  registerConverter(Box, "Crate", converter);
  assert.deepEqual(encode(decode({ $js: ["class", "Crate", 1] })), { $js: ["class", "Box", [1]] });
  assert.throws(
    () => registerConverter(class Other extends Box {}, "Box", converter),
    /another class/,
  );
  assert.throws(
    () => registerConverter(Date, "Date", converter as never),
    /stores each Date itself/,
  );
  assert.throws(() => registerConverter(Box, "", converter), /takes a class, a name/);
});

test("a faulty converter stores nothing", () => {
  class Faulty {}
  const fail = () => JSON.parse("{");
  for (const [write, message] of [
    [fail, /value\[0\]: the converter "Faulty" has thrown SyntaxError/],
    [() => 1, /cannot read its stored value: SyntaxError/],
    [() => new Faulty(), /nested too deeply/],
    [async () => 1, /it is a Promise/],
  ] as const) {
    registerConverter(Faulty, "Faulty", { encode: write, decode: fail });
    assert.throws(() => encode([new Faulty()]), { name: "EncodeError", message });
  }
});

test("values of another realm are stored like those of this one", () => {
  const source = `({ list: [new Date(1), new Uint8Array([1])], map: new Map([[1, new Set([{}])]]) })`;
  const here = new Function(`return ${source}`)();
  assert.deepEqual(stored(runInNewContext(source)), here);
  for (const refused of ["new (class Map {})()", "new (class extends Date {})()", "/a/"]) {
    assert.throws(() => encode(runInNewContext(refused)), /it is an instance of/);
  }
  assert.throws(() => encode(runInNewContext("Promise.resolve()")), /await it/);
});

test("dates are stored while fake timers have replaced Date", (t) => {
  const [real, RealDate] = [new Date(1), Date];
  globalThis.Date = class extends RealDate {} as DateConstructor;
  t.after(() => {
    globalThis.Date = RealDate;
  });
  assert.deepEqual(encode(new Date(1)), encode(real));
});

test("values from Python lose no digits, and its tags read as their plain form", () => {
  const text = '[9007199254740993, 9007199254740991, {"$fusee": ["decimal", "9.90"]}]';
  assert.deepEqual(decode(parseJson(text)), [9007199254740993n, 9007199254740991, "9.90"]);
  assert.equal(decode({ $fusee: ["exact", "NaN", { float: true }] }), "NaN");
});

test("the suggested converter calls only a parser that restores the value", () => {
  class Moment {
    text = "now";
    toJSON = () => this.text;
  }
  class DateTime extends Moment {
    static fromISO = (text: string) => Object.assign(new DateTime(), { text });
  }

  assert.throws(() => encode(new Moment()), /\(stored\) => \/\* parse stored \*\//);
  assert.throws(() => encode(new DateTime()), /\(stored\) => DateTime\.fromISO\(stored\)/);
  assert.throws(() => encode(Temporal.Now.instant()), /=> Temporal\.Instant\.from\(stored\)/);
});
