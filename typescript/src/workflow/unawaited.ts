/** Finds the operations whose promises workflow code never awaits. */

import { leaveUnhandled } from "../deferred.js";
import { failureOf } from "../failures.js";
import { sharedInProcess } from "./async-context.js";
import type { Execution } from "./execution.js";
import type { Wait } from "./scopes.js";

const FAILURES_MAX = 100;
const listeners = new WeakMap<object, () => void>();
const useListeners = new WeakMap<object, (derived?: Promise<unknown>) => void>();
let countsUses = true;

/** Both `await` and `then` read `constructor`. An own property would slow all of V8's promises. */
const watching = Object.create(Promise.prototype, {
  constructor: {
    get(this: object) {
      const listener = listeners.get(this);
      // Otherwise the table grows until V8's next full collection, and then keeps its size.
      listeners.delete(this);
      listener?.();
      if (countsUses) useListeners.get(this)?.();
      return Promise;
    },
  },
});

const watchingUses = Object.create(watching, {
  // biome-ignore lint/suspicious/noThenProperty: it is the prototype of promises.
  then: {
    value(this: Promise<unknown>, ...given: Parameters<Promise<unknown>["then"]>) {
      const derived = withoutUse(() => Promise.prototype.then.apply(this, given));
      if (countsUses) useListeners.get(this)?.(derived);
      return derived;
    },
  },
});

/** Calls `listener` whenever code awaits a promise, or derives another from it with `then`. */
export function onEachUse(
  promise: Promise<unknown>,
  listener: (derived?: Promise<unknown>) => void,
): void {
  useListeners.set(promise, listener);
  Object.setPrototypeOf(promise, watchingUses);
}

/** Calls a function whose uses of promises reach no listener of `onEachUse`. */
export function withoutUse<T>(code: () => T): T {
  const before = countsUses;
  countsUses = false;
  try {
    return code();
  } finally {
    countsUses = before;
  }
}

/** Calls `listener` when code next awaits a promise. The order of callbacks stays the same. */
export function onAwait(promise: Promise<unknown>, listener: () => void): void {
  listeners.set(promise, listener);
  Object.setPrototypeOf(promise, watching);
}

/** Marks a wait as unawaited until code awaits the promise of its call, and then calls `listener`. */
export function watchAwait(promise: Promise<unknown>, wait: Wait, listener?: () => void): void {
  wait.isUnawaited = true;
  onAwait(promise, () => {
    if (wait.isUnawaited) listener?.();
    wait.isUnawaited = false;
  });
}

/** Returns whether Node has reported a promise as unhandled, which rejections.ts records. */
function wasUnhandled(promise: object): boolean {
  return sharedInProcess("rejections", () => ({ claimed: new WeakSet() })).claimed.has(promise);
}

/** The failed steps of a run that its code has not awaited yet. */
export class UnawaitedFailures {
  readonly #errors = new Map<object, unknown>();
  #newest: { promise: object; error: unknown } | undefined;

  /** Takes the promise of a step just before its rejection. */
  add(promise: Promise<unknown>, error: unknown): void {
    if (this.#errors.size >= FAILURES_MAX) return;
    this.#newest = { promise, error };
    this.#errors.set(promise, error);
    leaveUnhandled(promise);
    onAwait(promise, () => this.#errors.delete(promise));
  }

  /**
   * Removes that rejection from the unhandled ones of its turn, because the code may await it later.
   * Returns whether the turn has had a rejection that the code has awaited.
   */
  endTurn(unhandled: unknown[]): boolean {
    if (!this.#newest) return false;
    const { promise, error } = this.#newest;
    this.#newest = undefined;
    const index = unhandled.indexOf(error);
    const isAwaited = index < 0 || !wasUnhandled(promise);
    if (isAwaited) this.#errors.delete(promise);
    else unhandled.splice(index, 1);
    return isAwaited;
  }

  report(execution: Execution): void {
    if (this.#errors.size === 0) return;
    const { type, message } = failureOf(this.#errors.values().next().value);
    const text = () =>
      `ends although a step that nothing awaits has failed (${type}: ${message}); await each` +
      " ctx.step, or add a catch to one that may fail";
    execution.warn("unawaited-failure", text);
  }
}

/** The signals that a wait has taken, and that the code has not awaited yet. */
export class UnawaitedSignals {
  /** By the signal's name. */
  readonly #counts = new Map<string, number>();

  /** Watches the promise of a wait. Call the returned function when the wait takes its signal. */
  watch(promise: Promise<unknown>, wait: Wait, name: string): () => void {
    let isTaken = false;
    watchAwait(promise, wait, () => isTaken && this.#count(name, -1));
    return () => {
      if (wait.isUnawaited) this.#count(name, 1);
      isTaken = true;
    };
  }

  #count(name: string, change: number): void {
    this.#counts.set(name, (this.#counts.get(name) ?? 0) + change);
  }

  report(execution: Execution): void {
    const lost = [...this.#counts].find(([, count]) => count > 0);
    if (!lost) return;
    const text = () =>
      `continues as new although a waitFor that nothing awaits has taken signal ${lost[0]}, so the` +
      " next run does not get it; call waitFor only where you await it, or use ctx.onSignal";
    execution.warn("forgotten-wait", text, lost[0]);
  }
}
