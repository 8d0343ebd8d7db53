/** `Promise.race` in workflow code: a signal wins against a timer or a child that has ended later. */

import { deferred } from "../deferred.js";
import { CancelledError } from "../errors.js";
import type { Execution } from "./execution.js";
import type { Wait } from "./scopes.js";

type Race = (racers: unknown[]) => Promise<unknown>;

/** Ranks outcomes by how many signals had arrived before each. */
export class Races {
  readonly #execution: Execution;
  readonly #ranks = new WeakMap<object, number>();
  /** The rank of the newest timer or child. A promise without a rank of its own has this one. */
  #newest = 0;
  /** The rank of the open turn's event. */
  #rank = 0;
  #hasRanks = false;

  constructor(execution: Execution) {
    this.#execution = execution;
  }

  /** Notes the event of a turn. `promise` is the one that the code has for its operation. */
  noteEvent(
    { signals = 0, number }: { signals?: number; number?: number },
    promise?: object,
  ): void {
    this.#newest = Math.max(this.#newest, signals);
    this.#rank = number === undefined ? this.#newest : number - 1;
    this.#hasRanks ||= this.#rank > 0;
    if (promise) this.#ranks.set(promise, this.#rank);
  }

  /** Like `Promise.race`. If a racer has settled already, older signals first reach their waits. */
  race(racers: unknown[], plain: Race): Promise<unknown> {
    const execution = this.#execution;
    if (!this.#hasRanks || !execution.hasPending(({ type }) => type === "wait")) {
      return plain(racers);
    }
    const { turn, scopes } = execution;
    const { current: scope } = scopes;
    const result = deferred<unknown>();
    let best: { rank: number; settle(): void } | undefined;
    let catchUp: Wait | undefined;
    const decide = () => {
      best?.settle();
      catchUp?.cancel(new CancelledError("the race is decided"));
    };
    const catchUpOrDecide = () => {
      if (!best?.rank || scope.cancellation || scopes.stopOf(scope)) return decide();
      catchUp = execution.operation({ type: "sleep", after_signals: best.rank });
      catchUp.promise.then(decide, decide);
    };
    const offer = (racer: unknown, settle: () => void) => {
      const isEarly = execution.turn === turn;
      const rank = isEarly ? (this.#ranks.get(Object(racer)) ?? this.#newest) : this.#rank;
      // The racers that have settled already report one after the other, before this callback.
      if (!best && isEarly) void Promise.resolve().then(catchUpOrDecide);
      if (best && best.rank <= rank) return;
      best = { rank, settle };
      if (!isEarly) decide();
    };
    for (const racer of racers) {
      Promise.resolve(racer).then(
        (value) => offer(racer, () => result.resolve(value)),
        (error) => offer(racer, () => result.reject(error)),
      );
    }
    return result.promise;
  }
}
