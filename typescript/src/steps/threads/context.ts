/**
 * What a step's function gets in a thread.
 *
 * The function may compute without ever yielding, so nothing here waits for a timer or a message
 * to report its progress, or to learn that it must stop.
 */

import { type Deferred, deferred } from "../../deferred.js";
import { nameOf, type Stream } from "../../definitions.js";
import { StepCancelled } from "../../errors.js";
import { clearTimeout, now, setTimeout } from "../../timers.js";
import { encode, type Json } from "../../values.js";
import {
  type CancelReason,
  checkBacklog,
  detailsOf,
  HEARTBEAT_GAP_MS,
  type StepContext,
} from "../attempt.js";
import {
  CLOSING,
  type FromThread,
  ITEMS_PER_NEWS,
  type Job,
  SEEN_CLOSING,
  STOP_REASONS,
  STOPPED,
  TAKEN,
} from "./messages.js";

/** A write waits while the main thread has not taken so many items. */
const UNTAKEN_ITEMS_MAX = 2 * ITEMS_PER_NEWS;

export class ThreadContext implements StepContext {
  readonly key: string;
  readonly attempt: number;
  readonly workflow: string;
  details: unknown;
  readonly headers: Record<string, string>;
  readonly trace: Record<string, string>;

  #state: Int32Array;
  readonly #post: (message: FromThread) => void;
  #controller: AbortController | undefined;
  #isAborted = false;
  #hasEnded = false;
  #beatAt = Number.NEGATIVE_INFINITY;
  /** The heartbeat that waits for the end of the gap. */
  #held: { details: Json | undefined; timer: NodeJS.Timeout } | undefined;
  #addedCount = 0;
  #room: Deferred<void> | undefined;
  #writeError: Error | undefined;

  constructor(job: Job, state: Int32Array, post: (message: FromThread) => void) {
    this.key = job.key;
    this.attempt = job.attempt;
    this.workflow = job.workflow ?? "";
    this.headers = job.headers ?? {};
    this.trace = job.trace ?? {};
    this.#state = state;
    this.#post = post;
  }

  get signal(): AbortSignal {
    if (!this.#controller) {
      this.#controller = new AbortController();
      const { signal } = this.#controller;
      const throwIfAborted = () => {
        if (this.#abortIfStopped()) throw signal.reason;
      };
      Object.defineProperties(signal, {
        aborted: { get: () => this.#abortIfStopped() },
        throwIfAborted: { value: throwIfAborted },
      });
    }
    this.#abortIfStopped();
    return this.#controller.signal;
  }

  get closing(): boolean {
    const isClosing = this.draining;
    if (isClosing) Atomics.store(this.#state, SEEN_CLOSING, 1);
    return isClosing;
  }

  get draining(): boolean {
    return Atomics.load(this.#state, CLOSING) === 1;
  }

  get cancelReason(): CancelReason | undefined {
    return STOP_REASONS[Atomics.load(this.#state, STOPPED)];
  }

  // These two are bound, so that a function can destructure its context.
  readonly heartbeat = (given?: unknown): void => {
    const details = given === undefined ? this.#held?.details : detailsOf(given, this);
    if (this.#hasEnded) return;
    const timer = this.#held?.timer ?? setTimeout(() => this.#beat(), HEARTBEAT_GAP_MS);
    this.#held = { details, timer };
    if (now() - this.#beatAt >= HEARTBEAT_GAP_MS) this.#beat();
  };

  readonly write = <T>(stream: Stream<T>, value: T): Promise<void> => {
    if (this.#hasEnded) throw new StepCancelled(`the attempt of step ${this.key} has ended`);
    if (this.#writeError) throw this.#writeError;
    checkBacklog(this.#untakenCount());
    const item = { stream: nameOf(stream, "stream"), value: encode(value, "item", this) };
    this.#post({ type: "write", item });
    this.#addedCount += 1;
    if (this.#untakenCount() < UNTAKEN_ITEMS_MAX) return Promise.resolve();
    this.#room ??= deferred();
    return this.#room.promise;
  };

  /** The main thread knows the settings, and drops a value that they refuse. */
  reportLoss(text: string): void {
    if (!this.#hasEnded) this.#post({ type: "loss", text });
  }

  /** Acts on what the main thread has put into the shared memory. */
  refresh(): void {
    this.#abortIfStopped();
    if (this.#untakenCount() >= UNTAKEN_ITEMS_MAX && !this.#writeError) return;
    this.#room?.resolve();
    this.#room = undefined;
  }

  failWrites(error: Error): void {
    this.#writeError = error;
    this.refresh();
  }

  /** Sends the last heartbeat. What the function leaves running can report nothing more. */
  end(): void {
    this.#beat();
    this.#hasEnded = true;
    this.#state = this.#state.slice(); // The shared memory passes to the next attempt.
    this.#room?.resolve();
  }

  #untakenCount(): number {
    return this.#addedCount - Atomics.load(this.#state, TAKEN);
  }

  #abortIfStopped(): boolean {
    if (this.#controller && !this.#isAborted && this.cancelReason) {
      this.#isAborted = true;
      this.#controller.abort(new StepCancelled(`the engine has asked step ${this.key} to stop`));
    }
    return this.#isAborted;
  }

  #beat(): void {
    if (!this.#held) return;
    clearTimeout(this.#held.timer);
    this.#post({ type: "heartbeat", details: this.#held.details });
    this.#held = undefined;
    this.#beatAt = now();
  }
}
