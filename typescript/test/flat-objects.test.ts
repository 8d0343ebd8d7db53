/** `decode` has a short path for flat objects. It must give what the path for nested ones gives. */

import assert from "node:assert/strict";
import { test } from "node:test";

const { decode }: typeof import("../dist/values.js") = await import(
  new URL("../../dist/values.js", import.meta.url).href
);

const KEYS = ["a", "b", "0", "__proto__", "toJSON", "$js", "$fusee"];
const LEAVES = [
  ...["null", "true", "-0", "9.95", '""', '"$js"', "[]", '{"$js":["undefined"]}'],
  ...['{"$js":["date","2030-01-01T00:00:00.000Z"]}', '{"$fusee":["decimal","9.95"]}'],
];
/** An object with this field is not flat. */
const NESTED = "nested";

/** Returns a random JSON text, and the same text in which no object is flat. */
function textsOf(random: (count: number) => number, depth: number): [string, string] {
  if (depth === 0 || random(4) === 0) {
    const leaf = LEAVES[random(LEAVES.length)] as string;
    return [leaf, leaf];
  }
  const isArray = random(4) === 0;
  const [given, nested]: [string[], string[]] = [[], []];
  for (let left = random(4); left > 0; left--) {
    const key = isArray ? undefined : KEYS[random(KEYS.length)];
    const prefix = key ? `"${key}":` : "";
    // The error for a bad tag quotes its parts, so they must be the same in both texts.
    const [one, other] = textsOf(random, key === "$js" ? 0 : depth - 1);
    given.push(prefix + one);
    nested.push(prefix + other);
  }
  if (isArray) return [`[${given}]`, `[${nested}]`];
  return [`{${given}}`, `{${[...nested, `"${NESTED}":[]`]}}`];
}

function objectsOf(value: unknown): object[] {
  if (typeof value !== "object" || value === null) return [];
  return [value, ...Object.values(value).flatMap(objectsOf)];
}

function outcomeOf(text: string): unknown {
  const json = JSON.parse(text);
  let value: unknown;
  try {
    value = decode(json);
  } catch (error) {
    return String(error);
  }
  const [stored, copies] = [new Set(objectsOf(json)), objectsOf(value)];
  assert.ok(!copies.some((one) => stored.has(one)), `the copy of ${text} shares an object with it`);
  for (const one of copies) Reflect.deleteProperty(one, NESTED);
  return { value, keys: copies.flatMap(Object.keys) };
}

test("a flat object is decoded like a nested one, into a copy of its own", () => {
  let state = 1;
  const random = (count: number) => {
    state = (state * 48271) % 2147483647;
    return state % count;
  };
  for (let round = 0; round < 5000; round++) {
    const [given, nested] = textsOf(random, 3);
    assert.deepEqual(outcomeOf(given), outcomeOf(nested), given);
  }
});
