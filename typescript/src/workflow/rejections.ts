/**
 * Keeps the error of an operation from ending the process as an unhandled rejection.
 *
 * Workflow code may call an async helper and await it later, or never. If a failed step or a
 * cancellation rejects that helper, Node would end the process, and again after each replay. So a
 * listener exists from such a turn until Node has reported its rejections.
 */

const delivered = new WeakSet<object>();
let isListening = false;

/** Notes an error that workflow code gets from an operation. */
export function noteDelivered(error: unknown): void {
  if (error instanceof Error) delivered.add(error);
}

/** Ignores noted errors among the unhandled rejections of the present turn. */
export function ignoreDeliveredRejections(): void {
  if (isListening) return;
  isListening = true;
  process.prependListener("unhandledRejection", onRejection);
  setImmediate(() => {
    process.off("unhandledRejection", onRejection);
    isListening = false;
  });
}

function onRejection(reason: unknown): void {
  const errors = reason instanceof AggregateError ? reason.errors : [(reason as Error)?.cause];
  if ([reason, ...errors].some((error) => delivered.has(error))) return;
  // Without this listener, Node would report the rejection. A new one is reported in its place.
  if (process.listenerCount("unhandledRejection") === 1) setImmediate(() => Promise.reject(reason));
}
