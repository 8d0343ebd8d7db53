/**
 * Keeps a rejection that workflow code leaves unhandled from ending the process.
 *
 * Node would end it, and again after each replay. It reports such rejections at the end of each
 * callback, so a turn gets a callback of its own, and what Node reports there belongs to its run.
 */

import { setImmediate } from "node:timers"; // The fake timers of a test replace the global one.

const delivered = new WeakSet<object>();

/** Notes an error that workflow code gets from an operation. */
export function noteDelivered(error: unknown): void {
  if (error instanceof Error) delivered.add(error);
}

/** Code may await a helper later or never, and a failed step or a cancellation is no bug in it. */
function isDelivered(reason: unknown): boolean {
  const errors = reason instanceof AggregateError ? reason.errors : [(reason as Error)?.cause];
  return [reason, ...errors].some((error) => delivered.has(error));
}

/**
 * Calls `code`, which may await only microtasks and ticks, and then `after`.
 *
 * `after` gets the errors for which Node would have ended the process.
 */
export function isolated<T>(
  code: () => Promise<void>,
  after: (unhandled: unknown[]) => T,
): Promise<T> {
  const unhandled: unknown[] = [];
  // An application that listens itself has decided what such an error means.
  const onRejection = (reason: unknown) => {
    if (process.listenerCount("unhandledRejection") > 1 || isDelivered(reason)) return;
    unhandled.push(reason);
  };
  // Node reports the error of an abort listener in this way.
  const onException = (error: unknown) => {
    if (process.listenerCount("uncaughtException") === 1) unhandled.push(error);
  };
  return new Promise((resolve, reject) => {
    // Node runs these two with no other callback between them.
    setImmediate(() => {
      process.prependListener("unhandledRejection", onRejection);
      process.prependListener("uncaughtException", onException);
      code().catch(reject);
    });
    setImmediate(() => {
      process.off("unhandledRejection", onRejection);
      process.off("uncaughtException", onException);
      resolve(after(unhandled));
    });
  });
}
