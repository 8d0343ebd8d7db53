/** Which code a cancellation reaches, and what that code may still begin. */

import { type Deferred, deferred } from "../deferred.js";
import { CancelledError } from "../errors.js";
import { withoutFrames } from "../failures.js";
import { type Place, places } from "./async-context.js";
import type { Execution } from "./execution.js";
import { isCancellation } from "./log.js";
import { atCallSite } from "./site.js";

/** The patch that marks where `stopOnCancel` has refused a call. */
const STOP_PATCH = "fusee-stop";
/** The patch that marks where a shield has returned although a cancellation has come meanwhile. */
const SHIELD_PATCH = "fusee-shield";
/** A journal has at most this many operations, so more refusals in one turn come from a loop. */
const REFUSALS_MAX = 100_000;
const LOST_RACE = "the operation has lost a race";

/** Something that code awaits, and that a cancellation can end. */
export interface Wait extends Deferred<unknown> {
  /** The number of its operation, if it has one. */
  id?: number;
  /** The type of that operation's command. */
  type?: string;
  /** Whether it began after its cancellation, and the run's end should wait for it. */
  isCleanup?: boolean;
  /** Whether it is a sleep or a wait for a signal, and the code has not awaited its promise. */
  isUnawaited?: boolean;
  /** The promise that the code has for a sleep or a wait. */
  result?: Promise<unknown>;
  /** The signal that it has taken, and the turn in which it did. */
  signal?: { number: number; turn: object };
  /** Called when its race has a winner. Returns whether the race must not cancel it. */
  outlivesRace?(): boolean;
  /** A child that is cancelled gets `reason`. Without one, the engine names the run that asks. */
  cancel(error: CancelledError, reason?: string): void;
}

/** Returns a wait for a call that has begun nothing. Without an error, it never ends. */
export function idleWait(error?: CancelledError): Wait {
  const wait = { ...deferred<unknown>(), cancel: () => {} };
  if (error) wait.reject(error);
  return wait;
}

/**
 * A scope is the code that one cancellation reaches: the workflow's own, a handler, a shield, a race
 * or a map. Only the last two have a parent, whose cancellation reaches them too.
 */
export class Scope implements Place {
  readonly waits = new Set<Wait>();
  /** The scope of the workflow or the handler whose code this is. */
  readonly owner: Scope;
  /** The cancellation that the parent already had when this scope began. */
  readonly inherited: CancelledError | undefined;
  /** Whether this is the scope of a map, and one of its items has failed. */
  hasFailedItem = false;
  #cancellation: CancelledError | undefined;

  constructor(
    readonly execution: Execution,
    readonly parent?: Scope,
    readonly isShielded: boolean = parent?.isShielded ?? false,
    owner: Scope | undefined = parent?.owner,
  ) {
    this.owner = owner ?? this;
    this.inherited = parent?.cancellation;
  }

  get isInFailedMap(): boolean {
    return this.hasFailedItem || !!this.parent?.isInFailedMap;
  }

  get cancellation(): CancelledError | undefined {
    return this.#cancellation ?? this.parent?.cancellation;
  }

  add(wait: Wait): void {
    this.waits.add(wait);
    this.parent?.add(wait);
  }

  delete(wait: Wait): void {
    this.waits.delete(wait);
    this.parent?.delete(wait);
  }

  cancel(reason: string | undefined): void {
    this.#cancellation = withoutFrames(new CancelledError(reason || "the run was cancelled"));
    for (const wait of [...this.waits]) wait.cancel(this.#cancellation, reason);
  }

  /** Returns whether code has ended with this scope's cancellation, as opposed to a failure. */
  hasCancelled(thrown: unknown): boolean {
    return !!this.cancellation && isCancellation(thrown);
  }

  report(reason: unknown): void {
    this.execution.reportUnhandled([reason]);
  }
}

/**
 * The scopes of one execution.
 *
 * The number of promise callbacks in `shield`, `race` and `map` decides the order in which code goes
 * on within a turn. Stored runs depend on that order, so it must not change.
 */
export class Scopes {
  readonly main: Scope;
  /** How often cancelled code has begun an operation or a shield. */
  cleanups = 0;
  readonly #execution: Execution;
  /** The scopes of the running functions of `shield`. */
  readonly #shields = new Set<Scope>();
  /** The turn of the newest refusal, its answer about the patch, and how many calls it has refused. */
  #stop: { turn: object; applies: boolean; count: number } | undefined;

  constructor(execution: Execution) {
    this.#execution = execution;
    this.main = new Scope(execution);
  }

  /** The scope of the caller. */
  get current(): Scope {
    const place = places.getStore();
    return place instanceof Scope && place.execution === this.#execution ? place : this.main;
  }

  /** Returns whether a shield delays the workflow's end. */
  shieldsWorkflow(): boolean {
    if (this.#shields.size === 0) return false;
    const { handlers } = this.#execution;
    for (const { owner } of this.#shields) if (!handlers.isRunning(owner)) return true;
    return !handlers.followProtocol();
  }

  /** Returns whether a handler has a running shield. */
  shieldsHandler(handler: Scope): boolean {
    return [...this.#shields].some(({ owner }) => owner === handler);
  }

  /** Returns the cancellation that stops the code of a scope under `stopOnCancel`, if any. */
  stopOf(scope: Scope): CancelledError | undefined {
    if (!this.#execution.workflow.options.stopOnCancel) return undefined;
    return scope.cancellation ?? (scope.isShielded ? undefined : this.main.cancellation);
  }

  /** Returns the cancellation for which `stopOnCancel` refuses the caller's next call, if any. */
  refusal(): CancelledError | undefined {
    const execution = this.#execution;
    const { turn } = execution;
    const error = this.stopOf(this.current);
    if (!error) return undefined;
    // A run that has gone on before a deploy added the option replays as it ran.
    if (this.#stop?.turn !== turn) {
      this.#stop = { turn, applies: execution.patched(STOP_PATCH), count: 0 };
    }
    if (++this.#stop.count > REFUSALS_MAX) {
      execution.hold(
        `a loop that catches its cancellation and calls ctx again${atCallSite()}; throw a` +
          " CancelledError on",
      );
    }
    return this.#stop.applies ? error : undefined;
  }

  /** Warns if the caller begins an operation after its cancellation, unless the workflow has chosen. */
  noteOperation(): void {
    const execution = this.#execution;
    if (this.main.cancellation) this.#checkShield();
    if (execution.workflow.options.stopOnCancel !== undefined) return;
    const error = this.current.cancellation;
    if (!error) return;
    this.cleanups++;
    const text = () =>
      `begins an operation${atCallSite()} in code that is cancelled (${error.message}); to stop` +
      " such work, give the workflow the option stopOnCancel: true and put its cleanup into" +
      " ctx.shield; to allow it, give it stopOnCancel: false";
    execution.warn("ignored-cancellation", text);
  }

  /** Warns if the caller escapes the run's cancellation through a shield that has ended. */
  #checkShield(): void {
    if (this.#execution.workflow.options.stopOnCancel === false) return;
    let scope = this.current;
    while (scope.parent) scope = scope.parent;
    if (!scope.isShielded || this.#shields.has(scope)) return;
    const text = () =>
      `begins an operation${atCallSite()} despite its cancellation, in the context of a ctx.shield` +
      " that has already ended; await that work inside the shield, or if a queue or a limiter runs" +
      " it, wrap each job in AsyncResource.bind";
    this.#execution.warn("inherited-scope", text, "ended shield");
  }

  /** Returns a wait of the caller's scope. `forget` is called when it ends. */
  wait(signal: AbortSignal | undefined, forget: () => void): Wait {
    const scope = this.current;
    const { promise, resolve, reject } = deferred<unknown>();
    const abort = () =>
      wait.cancel(new CancelledError("the operation was aborted", { cause: signal?.reason }));
    const ending = (settle: (outcome: unknown) => void) => (outcome: unknown) => {
      scope.delete(wait);
      signal?.removeEventListener("abort", abort);
      forget();
      settle(outcome);
    };
    const fail = ending(reject);
    const wait: Wait = {
      promise,
      resolve: ending(resolve),
      reject: fail,
      cancel: (error) => fail(withoutFrames(error)),
    };
    scope.add(wait);
    signal?.addEventListener("abort", abort);
    return wait;
  }

  /** Runs code in a scope that nothing cancels. A cancellation meanwhile takes effect after its end. */
  shield<T>(code: () => Promise<T>): Promise<T> {
    const result = deferred<T>();
    if (!this.#execution.mayAct()) return result.promise;
    const outer = this.current;
    const earlier = outer.cancellation;
    // One cancellation reaches a scope again when it ends a race, or the workflow of a handler.
    const isCleanup = !!this.stopOf(outer) || earlier !== outer.inherited;
    const scope = new Scope(this.#execution, undefined, true, outer.owner);
    this.#shields.add(scope);
    if (earlier) this.cleanups++;
    places
      .run(scope, async () => code())
      .then(
        (value) => {
          if (outer.cancellation === earlier) return value;
          if (isCleanup && this.#execution.patched(SHIELD_PATCH)) return value;
          // The caller's next operation is refused, so the cancellation is not lost.
          if (!isCleanup && this.stopOf(outer) && this.#execution.patchedAlone(SHIELD_PATCH))
            return value;
          if (value !== undefined) this.#warnOfDiscarded();
          throw outer.cancellation;
        },
        (error) => {
          this.#checkScope(error);
          throw error;
        },
      )
      .finally(() => this.#shields.delete(scope))
      .then(result.resolve, result.reject);
    return result.promise;
  }

  #warnOfDiscarded(): void {
    const text = () =>
      "discards the result of a ctx.shield for a cancellation, so its cleanup cannot use that result;" +
      " give the workflow the option stopOnCancel: true, or assign the result inside the shield";
    this.#execution.warn("discarded-shield-result", text);
  }

  /** Warns if a race that nothing has cancelled fails with the cancellation of another one. */
  #checkRace(scope: Scope, error: unknown): void {
    if (scope.cancellation || !(error instanceof CancelledError) || error.message !== LOST_RACE)
      return;
    const text = () =>
      "has a ctx.race that fails because another race has cancelled its work; begin shared work before" +
      " both, and if a queue or a limiter runs it, wrap each job in AsyncResource.bind";
    this.#execution.warn("inherited-scope", text, "race");
  }

  /** Warns if the function of a shield has met a refusal, which belongs to the code around it. */
  #checkScope(error: unknown): void {
    if (this.#stop?.turn !== this.#execution.turn || !isCancellation(error)) return;
    const text = () =>
      "has a ctx.shield whose function was cancelled; if a queue or a limiter runs its work, wrap" +
      " each job in AsyncResource.bind";
    this.#execution.warn("inherited-scope", text, "shield");
  }

  /** Settles as the first of the promises does, and cancels what `begin` still has pending then. */
  race(begin: () => Iterable<unknown>): Promise<unknown> {
    const result = deferred<unknown>();
    if (!this.#execution.mayAct()) return result.promise;
    const scope = new Scope(this.#execution, this.current);
    const first = places.run(scope, async () => Promise.race(begin()));
    first.then(
      () => {
        for (const wait of scope.waits) if (wait.outlivesRace?.()) scope.waits.delete(wait);
      },
      (error) => this.#checkRace(scope, error),
    );
    first.finally(() => scope.cancel(LOST_RACE)).then(result.resolve, result.reject);
    return result.promise;
  }

  /** Calls `code` for each item. After an error or a cancellation, it begins no further item. */
  map<Item, Result>(
    items: readonly Item[],
    code: (item: Item, index: number) => Result | Promise<Result>,
    concurrency: number,
  ): Promise<Result[]> {
    const result = deferred<Result[]>();
    if (!this.#execution.mayAct()) return result.promise;
    const refusal = this.refusal();
    if (refusal) return this.#execution.refused(refusal).promise as Promise<never>;
    const scope = new Scope(this.#execution, this.current);
    const earlier = scope.cancellation;
    const results = new Array<Result>(items.length);
    const wanted = Math.min(concurrency, items.length);
    const limit = items.length > 1 ? this.#execution.mapLimit(wanted) : () => wanted;
    let [next, size] = [0, limit()];
    const work = async (): Promise<void> => {
      try {
        while (next < items.length) {
          const index = next++;
          results[index] = await code(items[index] as Item, index);
          if (scope.cancellation !== earlier) throw scope.cancellation;
          const more = next < items.length ? limit() - size : 0;
          // After a deploy, this worker ends for a lower limit, or starts others for a higher one.
          size += Math.max(more, -1);
          if (more > 0) await Promise.all(Array.from({ length: more + 1 }, work));
          if (more !== 0) return;
        }
      } catch (error) {
        next = items.length;
        result.reject(error);
        const isFirst = scope.cancellation === earlier;
        scope.hasFailedItem ||= isFirst;
        if (isFirst && this.#execution.mayAct()) scope.cancel("another item of ctx.map has failed");
      }
    };
    const workers = places.run(scope, () => Array.from({ length: size }, work));
    void Promise.all(workers).then(() => result.resolve(results));
    return result.promise;
  }
}
