/** What the error of a step's function means for its attempt, as data that can leave a thread. */

import { NonRetryable, PayloadMismatch, RetryAfter, StepCancelled } from "../errors.js";
import { errorOf, type Failure, failureOf } from "../failures.js";
import { isError } from "../realms.js";

export interface Verdict {
  failure: Failure;
  nonRetryable: boolean;
  retryAfter: string | undefined;
  /** Whether a function throws such an error when it obeys its signal. */
  isAbort: boolean;
}

/** A copy of an error lacks the base classes of an unregistered one, so its verdict stays with it. */
const ofCopies = new WeakMap<object, Verdict>();

/** `bytes` is the room for the error's stack and fields. */
export function verdictOf(thrown: unknown, bytes?: number): Verdict {
  return (
    ofCopies.get(thrown as object) ?? {
      failure: failureOf(thrown, bytes),
      nonRetryable: thrown instanceof NonRetryable || thrown instanceof PayloadMismatch,
      retryAfter: thrown instanceof RetryAfter ? thrown.delay : undefined,
      isAbort: thrown instanceof StepCancelled || (isError(thrown) && thrown.name === "AbortError"),
    }
  );
}

/** Returns a copy of the error of another thread, for which `verdictOf` gives this verdict again. */
export function errorOfVerdict(verdict: Verdict): Error {
  const error = errorOf(verdict.failure);
  ofCopies.set(error, verdict);
  return error;
}
