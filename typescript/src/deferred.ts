/** A promise that its holder settles. */

export interface Deferred<T> {
  promise: Promise<T>;
  resolve(value: T): void;
  reject(error: unknown): void;
}

const unhandled = new WeakSet<object>();

/** Lets Node report the rejection of a deferred promise that nobody awaits. */
export function leaveUnhandled(promise: Promise<unknown>): void {
  unhandled.add(promise);
}

/** Returns a new deferred promise. Its rejection does not end the process if nobody awaits it. */
export function deferred<T>(): Deferred<T> {
  const { promise, resolve, reject } = Promise.withResolvers<T>();
  return {
    promise,
    resolve,
    reject(error) {
      if (!unhandled.has(promise)) promise.catch(() => {});
      reject(error);
    },
  };
}
