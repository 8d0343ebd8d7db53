/**
 * The timers and the clock of the SDK, which the fake timers of an application's tests cannot stop.
 *
 * A test may install its fakes before or after it loads this module. Jest replaces the globals of
 * its sandbox, so this module reads those of Node's own realm. Vitest and Sinon replace these too,
 * but each of their fakes leads back to its original.
 */

import { runInThisContext } from "node:vm";

const nodeGlobals: typeof globalThis = runInThisContext("globalThis");

/** Node's own `process`. Under Jest, the global one is a copy that receives no events. */
export const realProcess: NodeJS.Process = nodeGlobals.process;

function original<Owner, Name extends keyof Owner & string>(owner: Owner, name: Name): Owner[Name] {
  return Object(owner[name]).clock?.[`_${name}`] ?? owner[name];
}

export const setTimeout = original(nodeGlobals, "setTimeout");
export const clearTimeout = original(nodeGlobals, "clearTimeout");
export const setImmediate = original(nodeGlobals, "setImmediate");
export const queueMicrotask = original(nodeGlobals, "queueMicrotask");
export const nextTick = original(realProcess, "nextTick");

/** Returns the milliseconds since the process began. All of its threads share this monotonic clock. */
export function now(): number {
  return realProcess.uptime() * 1000;
}

/** Calls `callback` when all promise callbacks have run, before any timer or I/O callback can. */
export function whenSettled(callback: () => void): void {
  queueMicrotask(() => nextTick(callback));
}

/** Resolves after the I/O callbacks that are due. */
export function nextTurn(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}

/** Waits for a time. Rejects with the signal's reason if that aborts first. */
export function sleep(ms: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve, reject) => {
    signal?.throwIfAborted();
    const abort = () => {
      clearTimeout(timer);
      reject(signal?.reason);
    };
    const timer = setTimeout(() => {
      signal?.removeEventListener("abort", abort);
      resolve();
    }, ms);
    signal?.addEventListener("abort", abort, { once: true });
  });
}
