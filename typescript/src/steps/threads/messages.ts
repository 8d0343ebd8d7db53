/** What a pool and its step threads tell each other. Values travel in their stored form. */

import { isAbsolute } from "node:path";
import { pathToFileURL } from "node:url";
import { workerData } from "node:worker_threads";
import { ConfigError } from "../../errors.js";
import type { Json } from "../../values.js";
import type { AttemptCall, Item } from "../attempt.js";
import type { Verdict } from "../verdict.js";

/** The `workerData` of a step thread. */
export interface ThreadData {
  isFuseeStepThread: true;
  /** The room for an error's stack and fields, if it is not that of the host protocol. */
  failureBytes: number | undefined;
  /** The shared memory, which the pool clears for each attempt. */
  state: Int32Array;
}

/**
 * The places in the memory that an attempt shares with its thread.
 *
 * A function that computes gets no messages, but it can read these.
 */
export const STOPPED = 0;
export const CLOSING = 1;
export const SEEN_CLOSING = 2;
/** The number of items that the main thread has taken. */
export const TAKEN = 3;
export const STATE_BYTES = 4 * Int32Array.BYTES_PER_ELEMENT;

/** The value at `STOPPED` is an index into this list. */
export const STOP_REASONS = [undefined, "cancelled", "timeout", "shutdown"] as const;

/** The pool sends `news` each time it has taken so many items. */
export const ITEMS_PER_NEWS = 50;

export interface Job extends AttemptCall {
  type: "job";
  module: string;
  step: string;
  input: Json;
}

export type ToThread =
  | Job
  /** The shared memory has changed. */
  | { type: "news" }
  | { type: "writeFailed"; verdict: Verdict }
  | { type: "exit" };

export type Ending =
  { type: "returned"; value: Json } | { type: "threw"; verdict: Verdict } | { type: "expired" };

export type FromThread =
  | { type: "heartbeat"; details: Json | undefined }
  | { type: "write"; item: Item }
  /** The value that follows has this loss. */
  | { type: "loss"; text: string }
  /** The thread is about to die of an error that an earlier attempt has left behind. */
  | { type: "lateError"; step: string }
  | Ending;

/** Returns the URL of the module that the option `thread` of a step names. */
export function threadModule(thread: string | URL | undefined): string | undefined {
  if (thread === undefined) return undefined;
  const text = String(thread);
  if (isAbsolute(text)) return pathToFileURL(text).href;
  if (text.startsWith("file:")) return text;
  throw new TypeError(
    `thread must name the module that exports the step, as import.meta.url or __filename does, not ${text}`,
  );
}

/** Throws in a step thread, which would otherwise repeat the start of the whole program. */
export function refuseInStepThread(call: string): void {
  if (!(workerData as ThreadData | undefined)?.isFuseeStepThread) return;
  throw new ConfigError(
    `a step thread has called ${call}; move the step to a module that does not start the program`,
  );
}
