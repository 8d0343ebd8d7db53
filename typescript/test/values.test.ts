import assert from "node:assert/strict";
import { test } from "node:test";
import { runInNewContext } from "node:vm";

// The package exports no codec, and this file runs from build/test.
const { decode, encode, parseJson }: typeof import("../dist/values.js") = await import(
  new URL("../../dist/values.js", import.meta.url).href
);
const stored = (value: unknown) => decode(parseJson(JSON.stringify(encode(value))));

test("plain JSON is stored as it is", () => {
  const value = { a: [1, 2.5, null, true, "é😀"], b: {}, "": [[]] };
  assert.equal(JSON.stringify(encode(value)), JSON.stringify(value));
});

test("generated values come back equal", () => {
  let seed = 1;
  const below = (bound: number) => {
    seed = (seed * 48271) % 2147483647;
    return seed % bound;
  };
  const pick = <T>(choices: T[]) => choices[below(choices.length)] as T;
  const leaves = [
    ...[null, undefined, true, "", '"12345678901234567890\\', 0.1 + 0.2, 2 ** 53, -(2 ** 60), 1e21],
    ...[5e-324, 7n, -(10n ** 30n), new Date(-1), new Uint8Array([0, 255]), Buffer.from("a")],
  ];
  const keys = ["a", "$js", "$fusee", "__proto__", "constructor", "1"];
  const make = (depth: number): unknown => {
    const items = Array.from({ length: depth === 0 ? 0 : below(4) }, () => make(depth - 1));
    return pick<() => unknown>([
      () => pick(leaves),
      () => items,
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
    [[Number.NaN], /value\[0\]: it is NaN/],
    [{ at: new Date("never") }, /value\.at: it is an invalid Date/],
    [new Map([["a", Symbol()]]), /value\.values\(\)\[0\]: it is a symbol/],
    [{ text: "😀".slice(1) }, /value\.text: .*surrogate/],
    [{ [Symbol()]: 1 }, /symbol as a key/],
    [/a/.exec("a"), /named properties/],
    [{ total: Promise.resolve(1) }, /value\.total: it is a Promise; await it/],
    [JSON.parse("[".repeat(61) + "]".repeat(61)), /nested too deeply/],
  ];
  for (const [value, message] of refused) {
    assert.throws(() => encode(value), { name: "EncodeError", message });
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
});
