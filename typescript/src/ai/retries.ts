/** What a provider's error means for the retries of its step. */

import * as ai from "ai";
import { NonRetryable, PayloadTooLarge, RetryAfter, StreamLimitExceeded } from "../errors.js";
import { withoutFrames } from "../failures.js";

const RETRY_AFTER_MS_MAX = 3_600_000;
/** The AI SDK's errors for a request that no provider will accept. */
const MISTAKE =
  /^AI_(InvalidArgument|InvalidPrompt|LoadAPIKey|LoadSetting|NoSuchModel|UnsupportedFunctionality)Error$/;

/** The fields of `APICallError`, of the gateway's errors, and of an error within a stream. */
interface Hints {
  name?: string;
  message?: string;
  code?: unknown;
  statusCode?: number;
  isRetryable?: boolean;
  responseHeaders?: Record<string, string>;
  cause?: Hints;
}

function isTransient({ name, code, statusCode, isRetryable, cause }: Hints): boolean {
  const status = statusCode ?? Number(code);
  if (status >= 400 && status < 600) {
    return isRetryable ?? ([408, 409, 429].includes(status) || status >= 500);
  }
  // A download that has failed without a status or a cause was refused for its address or size.
  if (name === "AI_DownloadError") return cause !== undefined;
  // The AI SDK calls a connection that breaks after the status 200 not retryable.
  return statusCode === undefined ? (isRetryable ?? !MISTAKE.test(name ?? "")) : true;
}

/** Returns the delay that the headers ask for, or NaN. */
function delayMsOf(headers: Record<string, string>): number {
  const { "retry-after-ms": ms, "retry-after": after = "" } = headers;
  if (ms && !Number.isNaN(Number(ms))) return Number(ms);
  return after && !Number.isNaN(Number(after))
    ? Number(after) * 1000
    : Date.parse(after) - Date.now();
}

/** Returns what a step throws for an error of its provider. */
export function withRetryHint(error: unknown): unknown {
  if (error instanceof NonRetryable || error instanceof RetryAfter) return error;
  const hints: Hints = Object(error);
  const isTooLarge = error instanceof PayloadTooLarge || error instanceof StreamLimitExceeded;
  if (isTooLarge || !isTransient(hints)) return new NonRetryable(hints.message, { cause: error });
  const ms = delayMsOf(hints.responseHeaders ?? hints.cause?.responseHeaders ?? {});
  if (Number.isNaN(ms)) return error;
  const delay = Math.ceil(Math.min(Math.max(ms, 0), RETRY_AFTER_MS_MAX));
  return new RetryAfter(`${delay}ms`, { cause: error });
}

/** Returns the provider's error, if `withRetryHint` has wrapped it. */
export function withoutRetryHint(error: unknown): unknown {
  return (error instanceof NonRetryable && error.cause) || error;
}

/**
 * Returns what the AI SDK throws after its last attempt. It would repeat the request for the error
 * itself, which it knows by its marks. Below format level 9, a copy has none.
 */
export function asFinal(error: unknown): unknown {
  const { isRetryable, message }: Hints = Object(error);
  if (isRetryable !== true || Object.getOwnPropertySymbols(error).length === 0) return error;
  const final = new ai.RetryError({
    message: `Failed after all attempts. Last error: ${message}`,
    reason: "maxRetriesExceeded",
    errors: [error],
  });
  // The copy of this error keeps a cause, but not `lastError`.
  return withoutFrames(Object.assign(final, { cause: error }));
}
