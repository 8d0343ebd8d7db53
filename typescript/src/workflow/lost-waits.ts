/**
 * Keeps a wait that has lost a `Promise.race` from swallowing a signal.
 *
 * The code may still await the loser, so nothing happens until it waits for that signal anew. The
 * loser is then cancelled, or the new wait gets the signal that the loser has taken meanwhile. If
 * the code may have seen that signal, or the loser is inside an async function, the run is held.
 */

import { CancelledError } from "../errors.js";
import { mapped } from "./calls.js";
import type { Execution } from "./execution.js";
import type { Wait } from "./scopes.js";
import { onAwait, onEachUse, withoutUse } from "./unawaited.js";

/** One call of `waitFor`. */
export interface Waiter {
  readonly name: string;
  readonly wait: Wait;
  /** The promise that the call has returned. */
  readonly promise: Promise<unknown>;
  readonly turn: object;
  /** The end of the chain of `then` calls on that promise. */
  last: Promise<unknown>;
  /** Whether some code awaits it outside a race. */
  isShared?: boolean;
  /** Whether a newer reader of the signal has taken its place. */
  isReplaced?: boolean;
  /** Set while it is the loser of a race. */
  loss?: Loss | undefined;
}

interface Loss {
  /** False if the loser is an async function, which may have begun the wait. */
  readonly isCertain: boolean;
  hasEnded?: boolean;
  /** The value of the losing promise. */
  value?: unknown;
}

const waiters = new WeakMap<object, Waiter>();

export class LostWaits {
  readonly #execution: Execution;
  /** The waiters of the newest turn that has any. */
  #recent: Waiter[] = [];
  readonly #losers = new Set<Waiter>();

  constructor(execution: Execution) {
    this.#execution = execution;
  }

  /** Watches the promise of a wait. */
  add(name: string, wait: Wait, promise: Promise<unknown>): void {
    const { turn } = this.#execution;
    const waiter: Waiter = { name, wait, promise, turn, last: promise };
    if (this.#recent[0]?.turn !== turn) this.#recent = [];
    this.#recent.push(waiter);
    this.#watch(waiter, promise);
  }

  #watch(waiter: Waiter, promise: Promise<unknown>): void {
    waiters.set(promise, waiter);
    onEachUse(promise, (derived) => {
      const extendsChain = derived && waiter.last === promise && !waiter.loss;
      this.#reclaim(waiter);
      if (!extendsChain) waiter.isShared = true;
      else waiter.last = derived;
      if (derived) this.#watch(waiter, derived);
    });
  }

  #reclaim(waiter: Waiter): void {
    waiter.loss = undefined;
    this.#losers.delete(waiter);
    if (!waiter.isReplaced) return;
    this.#report(waiter, "is awaited again although a later waitFor has taken its place");
  }

  /** Calls `race`, and notes the waits that lose it. */
  race(racers: unknown[], race: () => Promise<unknown>): Promise<unknown> {
    const { turn } = this.#execution;
    const own = racers.map((racer) => waiters.get(Object(racer)));
    const hidden = this.#recent.filter((one) => one.turn === turn && !own.includes(one));
    if (hidden.length === 0 && !own.some(Boolean)) return race();
    for (const waiter of own) if (waiter) this.#reclaim(waiter);
    return withoutUse(() => {
      const ends = own.map((waiter, index) => waiter && this.#observe(waiter, racers[index]));
      const first = race();
      const decide = (outcome: unknown) => {
        const winner = ends.findIndex((end) => end?.hasEnded && Object.is(end.value, outcome));
        for (const [index, racer] of racers.entries()) {
          const [waiter, loss] = [own[index], ends[index]];
          if (!waiter) this.#suspect(racer, hidden);
          else if (index !== winner && !waiter.isShared && waiter.last === racer) {
            waiter.loss = loss;
            this.#losers.add(waiter);
          }
        }
      };
      first.then(decide, decide);
      return first;
    });
  }

  /** Returns what is known of a waiter's racer, in case it loses. */
  #observe(waiter: Waiter, racer: unknown): Loss {
    const loss: Loss = { isCertain: true };
    (racer as Promise<unknown>).then(
      (value) => Object.assign(loss, { hasEnded: true, value }),
      () => this.#losers.delete(waiter),
    );
    return loss;
  }

  /** Notes the waits that an async function among the racers may have begun. */
  #suspect(racer: unknown, hidden: Waiter[]): void {
    if (Object.getPrototypeOf(Object(racer)) !== Promise.prototype) return;
    const execution = this.#execution;
    const suspects = hidden.filter((one) => one.isShared && execution.isPending(one.wait.id));
    if (suspects.length === 0) return;
    const { turn } = execution;
    const loss: Loss = { isCertain: false };
    const change = (next: Waiter["loss"]) => {
      for (const one of suspects.filter((suspect) => (suspect.loss ?? loss) === loss)) {
        one.loss = next;
        if (next) this.#losers.add(one);
        else this.#losers.delete(one);
      }
    };
    const onEnd = (value: unknown) => {
      const hasTaken = suspects.some(({ wait }) => wait.signal?.turn === execution.turn);
      if (execution.turn !== turn && hasTaken) loss.value = value;
      if (loss.value === undefined) change(undefined);
    };
    change(loss);
    (racer as Promise<unknown>).then(onEnd, () => change(undefined));
    onAwait(racer as Promise<unknown>, () => change(undefined));
  }

  /** Clears the way for a new reader of a signal. Returns a loser whose signal is now the reader's. */
  #replace(name: string): Waiter | undefined {
    for (const waiter of this.#losers) {
      const { wait, loss } = waiter;
      if (waiter.name !== name) continue;
      this.#losers.delete(waiter);
      const isPending = this.#execution.isPending(wait.id);
      const hasUnseenSignal = wait.signal && waiter.last === waiter.promise;
      if (loss?.isCertain && (isPending || hasUnseenSignal)) {
        waiter.isReplaced = true;
        if (!isPending) return waiter;
        wait.cancel(new CancelledError("the wait has lost a race"));
      } else if (isPending || (wait.signal && loss?.value !== undefined)) {
        this.#report(
          waiter,
          "has lost a Promise.race, and takes a signal that the code never sees",
        );
      }
    }
    return undefined;
  }

  /** Returns the promise for a new wait, if that gets the signal of a loser. */
  takeOver(name: string): Promise<unknown> | undefined {
    const loser = this.#losers.size > 0 ? this.#replace(name) : undefined;
    if (!loser) return undefined;
    const promise = withoutUse(() => mapped(loser.promise, (value) => value));
    this.add(name, loser.wait, promise);
    return promise;
  }

  /** Clears the way for a handler. */
  beforeHandler(name: string): void {
    const loser = this.#replace(name);
    if (loser) this.#report(loser, "has lost a Promise.race, and has taken the handler's signal");
  }

  /** Leaves the signals that losers have taken to the next run. */
  leaveSignals(): void {
    for (const { wait, last, promise, loss } of this.#losers) {
      if (!(loss?.isCertain && wait.signal && last === promise)) continue;
      this.#execution.command({ type: "unread", number: wait.signal.number });
    }
  }

  #report({ name }: Waiter, what: string): void {
    const text = () =>
      `has a waitFor of signal ${name} that ${what}; use ctx.race, or keep awaiting the same promise`;
    this.#execution.warn("forgotten-wait", text, name);
  }
}
