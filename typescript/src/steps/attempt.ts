/** One call of a step's function, whether a host or a poll of a step worker has brought it. */

import { nameOf, type Stream } from "../definitions.js";
import { Backlogged, PayloadTooLarge, StepCancelled } from "../errors.js";
import type { LossReporter } from "../losses.js";
import { clearTimeout, setTimeout } from "../timers.js";
import { decode, encode, type Json } from "../values.js";
import type { ThreadPool } from "./threads/pool.js";
import { isShutdown, type Verdict } from "./verdict.js";

export type CancelReason = NonNullable<StepContext["cancelReason"]>;

/**
 * What a step's function knows about its attempt.
 *
 * The SDK provides every member. Some are optional so that the object of a unit test may lack them.
 */
export interface StepContext {
  /** The idempotency key. It is the same for all attempts of the step. */
  readonly key: string;
  /** The number of the attempt, from 1. */
  readonly attempt: number;
  /** Aborts when the attempt times out or is cancelled. Pass it to `fetch`. */
  readonly signal: AbortSignal;
  /** True while the engine closes. A function that has read true must stop, and runs again. */
  readonly closing: boolean;
  /** Like `closing`, but the function's outcome still counts after it has read this. */
  readonly draining?: boolean;
  /**
   * Why `signal` has aborted, if it has. With `"shutdown"`, this process closes or has lost the run.
   * A step in a pool gets `"cancelled"` for a timeout too.
   */
  readonly cancelReason?: "cancelled" | "timeout" | "shutdown" | undefined;
  /** The name of the workflow that has called the step. */
  readonly workflow?: string;
  /** The details of the last heartbeat of an earlier attempt, if there is one. */
  readonly details: unknown;
  /** The headers of the run. */
  readonly headers: Readonly<Record<string, string>>;
  /** The headers of the trace context, such as `traceparent`. */
  readonly trace: Readonly<Record<string, string>>;
  /** Reports progress. The next attempt can resume from the details. */
  heartbeat(details?: unknown): void;
  /** Writes an item to a stream of the run. It waits only if the step is far ahead of the log. */
  write<Item>(stream: Stream<Item>, item: NoInfer<Item>): Promise<void>;
}

/** An attempt, as the host or a poll has brought it. */
export interface AttemptCall {
  key: string;
  attempt: number;
  workflow?: string | undefined;
  details?: Json;
  headers?: Record<string, string>;
  trace?: Record<string, string>;
  /** The time, as `now` has it, from which the function must not begin. */
  until?: number | null | undefined;
}

export interface Item {
  stream: string;
  value: Json;
}

/** Takes an attempt's reports to the engine. An attempt has one call of each method open at most. */
export interface Reporter extends Partial<LossReporter> {
  heartbeat(details: Json | undefined): Promise<void> | void;
  write(items: Item[]): Promise<void>;
}

export type Outcome = { value: unknown } | { thrown: unknown };

/** The outcome of an attempt that has waited for a thread until it was too late to begin. */
export class Expired extends Error {}

export const HEARTBEAT_GAP_MS = 20;
/** The effect of a shutdown can reach a function this long before the news of it. */
const SHUTDOWN_NEWS_MS = 1000;
/** A host confirms a close that the program has asked for within this time, even under load. */
const CLOSE_NEWS_MS = 60_000;
const DETAILS_BYTES_MAX = 16 * 1024;
/** The host protocol allows this many writes without an answer. */
const BATCH_ITEMS_MAX = 100;
const BATCH_CHARACTERS_MAX = 500_000;
const WAITING_ITEMS_MAX = 100_000;

/** Returns the stored form of a heartbeat's details. */
export function detailsOf(details: unknown, reporter: LossReporter): Json {
  const json = encode(details, "details", reporter);
  if (Buffer.byteLength(JSON.stringify(json)) <= DETAILS_BYTES_MAX) return json;
  throw new PayloadTooLarge("the details of a heartbeat may have at most 16 KiB");
}

/** Throws if so many items wait that no further one may. */
export function checkBacklog(count: number): void {
  if (count >= WAITING_ITEMS_MAX)
    throw new Backlogged("too many items are waiting; await each write");
}

export class Attempt implements StepContext {
  readonly key: string;
  readonly attempt: number;
  readonly workflow: string;
  cancelReason: CancelReason | undefined;
  details: unknown;
  readonly headers: Record<string, string>;
  readonly trace: Record<string, string>;
  readonly until: number | undefined;
  /** Runs the function if its step asks for a thread. */
  readonly threads: ThreadPool | undefined;
  /** Is called after `stop` and `close`. */
  onInterrupt: (() => void) | undefined;
  /** Whether the function has read `closing` as true, so that it may have stopped early. */
  hasSeenClosing = false;
  /** The newest details whose earlier items the engine has all taken. */
  newestDetails: Json | undefined;
  isClosing = false;
  hasLoss = false;
  /** An async context may outlive the attempt, so it refers only to this part. */
  readonly life = { hasEnded: false };

  readonly #reporter: Reporter;
  readonly #storedDetails: Json | undefined;
  #controller: AbortController | undefined;
  #isHeartbeatDue = false;
  #isBeating = false;
  #items: Item[] = [];
  #addedCount = 0;
  #writtenCount = 0;
  /**
   * The oldest and the newest details that wait, each with the number of items before it. With only
   * the newest, a function that stays ahead of the log would never report progress.
   */
  #held: { count: number; details: Json }[] = [];
  #writing: Promise<void> | undefined;
  #writeError: unknown;

  constructor(call: AttemptCall, reporter: Reporter, threads?: ThreadPool) {
    this.key = call.key;
    this.attempt = call.attempt;
    this.workflow = call.workflow ?? "";
    this.#storedDetails = call.details;
    this.headers = call.headers ?? {};
    this.trace = call.trace ?? {};
    this.until = call.until ?? undefined;
    this.threads = threads;
    this.#reporter = reporter;
  }

  get signal(): AbortSignal {
    this.#controller ??= new AbortController();
    return this.#controller.signal;
  }

  get closing(): boolean {
    this.hasSeenClosing ||= this.isClosing;
    return this.isClosing;
  }

  get draining(): boolean {
    return this.isClosing;
  }

  get isStopped(): boolean {
    return this.#controller?.signal.aborted ?? false;
  }

  /** Asks the function to stop. The first reason stays. */
  stop(reason: CancelReason = "cancelled"): void {
    this.cancelReason ??= reason;
    this.#controller ??= new AbortController();
    this.#controller.abort(new StepCancelled(`the engine has asked step ${this.key} to stop`));
    this.onInterrupt?.();
  }

  /** Tells the function that the engine or the step worker is closing. */
  close(): void {
    this.isClosing = true;
    this.onInterrupt?.();
  }

  /** Returns whether an error means that the function has obeyed `stop` or `close`. */
  hasGivenUp({ isAbort }: Verdict): boolean {
    return isAbort && (this.isStopped || this.isClosing);
  }

  reportLoss(text: string): void {
    this.hasLoss = true;
    this.#reporter.reportLoss?.(text);
  }

  // These two are bound, so that a function can destructure its context.
  readonly heartbeat = (details?: unknown): void =>
    this.takeHeartbeat(details === undefined ? undefined : detailsOf(details, this));

  readonly write = <T>(stream: Stream<T>, item: T): Promise<void> =>
    this.takeItem({ stream: nameOf(stream, "stream"), value: encode(item, "item", this) });

  /** Like `heartbeat`, for details in their stored form. */
  takeHeartbeat(details: Json | undefined): void {
    if (details !== undefined) {
      this.#held.splice(1, 1, { count: this.#addedCount, details });
      this.#releaseDetails();
    }
    this.#isHeartbeatDue = true;
    if (!this.#isBeating) void this.#beat();
  }

  /** Like `write`, for an item in its stored form. */
  takeItem(item: Item): Promise<void> {
    if (this.life.hasEnded) throw new StepCancelled(`the attempt of step ${this.key} has ended`);
    if (this.#writeError) throw this.#writeError;
    checkBacklog(this.#items.length);
    this.#items.push(item);
    this.#addedCount += 1;
    this.#writing ??= this.#writeItems();
    return this.#items.length >= BATCH_ITEMS_MAX ? this.#writing : Promise.resolve();
  }

  /** Sends the waiting items and the due heartbeat now, because virtual time knows no real gaps. */
  async flush(): Promise<void> {
    if (this.#writing) await this.#writing;
    if (!this.#isHeartbeatDue || this.life.hasEnded) return;
    this.#isHeartbeatDue = false;
    void this.#reporter.heartbeat(this.newestDetails);
  }

  /** Releases the details whose earlier items are written, and returns whether there are any. */
  #releaseDetails(): boolean {
    const ready = this.#held.filter(({ count }) => count <= this.#writtenCount);
    for (const { details } of this.#held.splice(0, ready.length)) this.newestDetails = details;
    return ready.length > 0;
  }

  /** Sends the newest heartbeat after each short gap, so that a tight loop floods nothing. */
  async #beat(): Promise<void> {
    this.#isBeating = true;
    while (this.#isHeartbeatDue && !this.life.hasEnded) {
      this.#isHeartbeatDue = false;
      await this.#reporter.heartbeat(this.newestDetails);
      await new Promise((resolve) => setTimeout(resolve, HEARTBEAT_GAP_MS).unref());
    }
    this.#isBeating = false;
  }

  async #writeItems(): Promise<void> {
    await null; // `write` stores this promise first.
    try {
      while (this.#items.length > 0) {
        const batch = this.#takeBatch();
        await this.#reporter.write(batch);
        this.#writtenCount += batch.length;
        if (this.#releaseDetails()) this.heartbeat();
      }
    } catch (error) {
      this.#writeError = error;
      this.#items = [];
    }
    this.#writing = undefined;
  }

  #takeBatch(): Item[] {
    let characters = 0;
    const end = this.#items.findIndex((item, index) => {
      characters += JSON.stringify(item.value).length;
      return index === BATCH_ITEMS_MAX || (index > 0 && characters > BATCH_CHARACTERS_MAX);
    });
    return this.#items.splice(0, end < 0 ? this.#items.length : end);
  }

  /** Waits for the news of a close, after which an error is not the step's outcome. */
  async awaitClose(ms = CLOSE_NEWS_MS): Promise<void> {
    if (this.isClosing || this.isStopped) return;
    await new Promise<void>((resolve) => {
      const timer = setTimeout(resolve, ms);
      this.onInterrupt = () => resolve(clearTimeout(timer));
    });
  }

  /** Calls the function, waits until its items are written, and returns how it has ended. */
  async run(code: (s: StepContext) => unknown): Promise<Outcome> {
    let outcome: Outcome;
    try {
      this.details = decode(this.#storedDetails); // A missing converter fails only the attempt.
      outcome = { value: await code(this) };
    } catch (thrown) {
      outcome = { thrown };
    }
    this.life.hasEnded = true;
    if (this.#writing) await this.#writing;
    if ("thrown" in outcome && isShutdown(outcome.thrown)) await this.awaitClose(SHUTDOWN_NEWS_MS);
    // A step whose items are lost must not count as a success.
    return this.#writeError && "value" in outcome ? { thrown: this.#writeError } : outcome;
  }
}
