/**
 * Keeps a rejection that workflow code leaves unhandled from Node and the application's listeners.
 *
 * Either could end the process, and would do so again after each replay. Node has no way to claim
 * one event, so this module wraps `process.emit`, and passes on all that is not of workflow code.
 *
 * Node reports rejections at the end of each callback. A turn therefore gets a callback of its own,
 * and what Node reports there belongs to its run. At any other time, the async context decides.
 */

import { realProcess, setImmediate } from "../timers.js";
import { places, sharedInProcess } from "./async-context.js";

type Emit = (this: unknown, name: string | symbol, ...given: unknown[]) => boolean;

const guard = sharedInProcess("rejections", () => ({
  emit: undefined as Emit | undefined,
  /** Takes the errors of the open turn. */
  report: undefined as ((reason: unknown) => void) | undefined,
  claimed: new WeakSet<object>(),
}));

/** Returns whether an event of the process is about workflow code, and reports its error. */
function claim(name: string | symbol, [first, second]: unknown[]): boolean {
  switch (name) {
    case "unhandledRejection": {
      const owner = guard.report ? guard : places.getStore();
      if (!owner?.report) return false;
      guard.claimed.add(Object(second));
      owner.report(first);
      return true;
    }
    case "rejectionHandled":
      return guard.claimed.has(first as object);
    case "uncaughtException":
    case "uncaughtExceptionMonitor":
      // With --unhandled-rejections=strict, these two come before the event above.
      if (second === "unhandledRejection") return !!(guard.report ?? places.getStore()?.report);
      // Node reports the error of an abort listener in this way.
      if (name === "uncaughtException") guard.report?.(first);
      return !!guard.report;
    default:
      return false;
  }
}

/** Wraps `process.emit`, and does so again if a library has replaced it since. */
function wrapEmit(): void {
  const emit = realProcess.emit as Emit;
  if (emit === guard.emit) return;
  guard.emit = function (name, ...given) {
    return claim(name, given) || emit.call(this, name, ...given);
  };
  Object.assign(realProcess, { emit: guard.emit });
}

/**
 * Calls `code`, which must call `end` within microtasks and ticks, and then `after`.
 *
 * `after` gets the errors that the code has left unhandled.
 */
export function isolated<T>(
  code: (end: () => void) => void,
  after: (unhandled: unknown[]) => T | Promise<T>,
): Promise<T> {
  const unhandled: unknown[] = [];
  return new Promise((resolve, reject) => {
    // An uncaught exception puts off the rest of the code until after the second callback below.
    let awaited = 2;
    const close = () => {
      if (--awaited > 0) return;
      guard.report = undefined;
      try {
        resolve(after(unhandled));
      } catch (error) {
        reject(error);
      }
    };
    // Node runs these two with no other callback between them.
    setImmediate(() => {
      wrapEmit();
      guard.report = (reason) => void unhandled.push(reason);
      try {
        code(close);
      } catch (error) {
        reject(error);
        close();
      }
    });
    setImmediate(close);
  });
}
