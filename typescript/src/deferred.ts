/** A promise that its holder settles. Node 20 lacks `Promise.withResolvers`. */

export interface Deferred<T> {
  promise: Promise<T>;
  resolve(value: T): void;
  reject(error: unknown): void;
}

/** Returns a new deferred promise. Its rejection does not end the process if nobody awaits it. */
export function deferred<T>(): Deferred<T> {
  const parts = {} as Deferred<T>;
  parts.promise = new Promise<T>((resolve, reject) => {
    parts.resolve = resolve;
    parts.reject = (error) => {
      parts.promise.catch(() => {});
      reject(error);
    };
  });
  return parts;
}
