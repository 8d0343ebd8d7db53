/** Finds out whether a test does something besides waiting for the engine. */

import { AsyncLocalStorage, createHook } from "node:async_hooks";
import { nextTurn, now, sleep } from "../timers.js";

const WORK = new Set([
  "Timeout",
  "Immediate",
  "FSREQCALLBACK",
  "FSREQPROMISE",
  "FILEHANDLECLOSEREQ",
]);
const CRYPTO_JOB = /^(?!HTTP)\w+REQUEST$/;
/** A timer of this length is rather the time limit of a wait than a pause. */
const TIME_LIMIT_MS = 1000;
/** A test that stays busy for longer probably polls for something that needs time to pass. */
const BUSY_MS_MAX = 2000;

/** The fields of Node's timers. Other resources have none of them. */
interface Resource {
  hasRef?(): boolean;
  _idleTimeout?: number;
  _repeat?: number | null;
}

export class Activity {
  readonly #inTest = new AsyncLocalStorage<true>();
  readonly #pending = new Map<number, Resource>();
  readonly #hook = createHook({
    init: (id, type, _trigger, resource) => {
      if (!this.#inTest.getStore()) return;
      if (WORK.has(type)) this.#pending.set(id, resource);
      // A job of node:crypto gets a callback unless it is synchronous.
      else if (CRYPTO_JOB.test(type)) this.#pending.set(id, { hasRef: () => "ondone" in resource });
    },
    after: (id) => void this.#pending.delete(id),
    destroy: (id) => void this.#pending.delete(id),
  });

  /** Runs a test, and follows the timers, file operations and jobs of node:crypto that it begins. */
  async watch(test: () => unknown): Promise<void> {
    this.#hook.enable();
    try {
      await this.#inTest.run(true, test);
    } finally {
      this.#hook.disable();
      this.#inTest.disable();
      this.#pending.clear();
    }
  }

  /** Resolves when the test only waits. */
  async rest(): Promise<void> {
    const until = now() + BUSY_MS_MAX;
    await nextTurn();
    while ([...this.#pending.values()].some(isWork) && now() < until) await sleep(1);
  }
}

function isWork(one: Resource): boolean {
  return one.hasRef?.() !== false && !one._repeat && (one._idleTimeout ?? 0) < TIME_LIMIT_MS;
}
