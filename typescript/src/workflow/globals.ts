/**
 * Gives workflow code the run's own `Date`, `Math.random`, `crypto.randomUUID` and `Promise.race`.
 *
 * Only workflow code runs during a turn, so one variable says whether a call belongs to a run. At any
 * other time the functions call their originals, and `Date` is the original class.
 */

import nodeCrypto from "node:crypto";
import { syncBuiltinESMExports } from "node:module";
import { sharedInProcess } from "./async-context.js";

/** What a run puts in place of the globals. */
export interface Globals {
  /** Returns the time in milliseconds. */
  now(): number;
  random(): number;
  uuid(): string;
  race(racers: unknown[], plain: (racers: unknown[]) => Promise<unknown>): Promise<unknown>;
  /** Takes a read of a field that a recorded copy lacks, with the code of its diagnostic. */
  noteLostField(code: string, text: string): void;
}

const state = sharedInProcess("globals", () => ({
  run: undefined as Globals | undefined,
  /** The objects whose function is replaced. Each sandbox of a test runner has its own `Math`. */
  owners: new WeakSet<object>(),
  /** By a `Date` class, its stand-in for turns. */
  dates: new WeakMap<object, DateConstructor>(),
}));

/** Returns the globals of the run whose turn this is. */
export const runGlobals = (): Globals | undefined => state.run;

type AnyFunction = (this: unknown, ...given: unknown[]) => unknown;

function replace(
  owner: object,
  name: string,
  inRun: (run: Globals, plain: (...given: unknown[]) => unknown, given: unknown[]) => unknown,
): void {
  if (state.owners.has(owner)) return;
  state.owners.add(owner);
  const original: AnyFunction = Reflect.get(owner, name);
  const methods = {
    [name](...given: unknown[]) {
      const { run } = state;
      return run ? inRun(run, original.bind(this), given) : original.apply(this, given);
    },
  };
  Reflect.set(owner, name, methods[name]);
}

replace(Date, "now", (run) => run.now());
replace(Math, "random", (run) => run.random());
replace(Object.getPrototypeOf(nodeCrypto.webcrypto), "randomUUID", (run) => run.uuid());
replace(nodeCrypto, "randomUUID", (run) => run.uuid());
replace(Promise, "race", (run, plain, [racers]) =>
  Symbol.iterator in Object(racers)
    ? run.race([...(racers as Iterable<unknown>)], plain as () => Promise<unknown>)
    : plain(racers),
);
syncBuiltinESMExports();

function standInFor(plain: DateConstructor): DateConstructor {
  const now = () => state.run?.now() ?? plain.now();
  return new Proxy(plain, {
    apply: () => new plain(now()).toString(),
    construct: (_, given, target) =>
      Reflect.construct(plain, given.length > 0 ? given : [now()], target),
    get: (_, key) => (key === "now" ? now : Reflect.get(plain, key)),
  });
}

/** Gives the globals to a run, until the returned function is called. */
export function beginTurn(run: Globals): () => void {
  const plain = Date;
  const standIn = state.dates.getOrInsertComputed(plain, () => standInFor(plain));
  [state.run, globalThis.Date] = [run, standIn];
  return () => {
    [state.run, globalThis.Date] = [undefined, plain];
  };
}

/** Calls a function that gets the real time and real random values, also within a turn. */
export function withPlainGlobals<T>(code: () => T): T {
  const { run } = state;
  state.run = undefined;
  try {
    return code();
  } finally {
    state.run = run;
  }
}

/** Returns a generator of numbers in [0, 1). Stored runs depend on its numbers. */
export function seededRandom(seed: string): () => number {
  let count = 0;
  return () => {
    const digest = nodeCrypto.hash("sha256", `${count++} ${seed}`, "buffer");
    return Number(digest.readBigUInt64BE() >> 11n) / 2 ** 53;
  };
}
