/**
 * An execution is one load of a run's code. It turns the host's events into settled promises, and
 * the code's calls into commands.
 *
 * Each turn delivers one event and lasts until the code is at rest. The host repeats the events in
 * their recorded order, so that `Promise.race` and its like have the same result on replay.
 */

import { AsyncLocalStorage } from "node:async_hooks";
import { type Deferred, deferred } from "../deferred.js";
import type { AnyWorkflow } from "../definitions.js";
import { CancelledError, CodeError, PayloadMismatch, ReadOnlyViolation } from "../errors.js";
import { errorOf, failureOf, withoutFrames } from "../failures.js";
import { settled } from "../host/process.js";
import type { Begin, Effect, Event, Outgoing, Turn } from "../host/protocol.js";
import { checkReceived, type Schema } from "../schema.js";
import type { StepContext } from "../steps/attempt.js";
import { decode, encode, type Json } from "../values.js";
import type { Context } from "./context.js";
import { effectOf, inOrderOf } from "./effects.js";
import { isolated, noteDelivered } from "./rejections.js";
import { callSite } from "./site.js";

export type StepCode = (input: unknown, s: StepContext) => unknown;
export type Handler = (value: unknown) => unknown;

/** The result of a wait whose timeout has passed. */
export const TIMED_OUT = Symbol("timed out");

/** The patch that marks where a schema has changed or refused a value in workflow code. */
const SCHEMA_PATCH = "fusee-schema";
/** The patch that marks where the end of a cancelled run has waited for cleanup. */
const CLEANUP_PATCH = "fusee-cleanup";
/** The patch that marks where a predicate has recorded the time. */
const CLOCK_PATCH = "fusee-clock";
/** A run below this format level may return to an SDK that cannot replay such a time. */
const CLOCK_LEVEL = 6;
/** The operations that count as cleanup. A timer or a wait may have lost a race, and never end. */
const CLEANUP_TYPES = ["step", "send", "cancel_run"];

/** The answer to a turn. `hold` says what the code has made that it cannot go on with. */
export interface Answer {
  commands: Outgoing[];
  hold?: string;
  effect?: Effect | undefined;
}

/** Returns the answer to an event that only reads: a function's result, or its error. */
export function answerOf(read: () => Json | undefined): Answer {
  try {
    return { commands: [{ type: "answer", value: read() }] };
  } catch (thrown) {
    return { commands: [{ type: "answer", error: failureOf(thrown) }] };
  }
}

/**
 * A scope is the code that one cancellation reaches: the workflow's own, a handler, a shield or a
 * race. Only a race has a parent, whose cancellation reaches it too.
 */
class Scope {
  readonly waits = new Set<Wait>();
  #cancellation: CancelledError | undefined;

  constructor(
    readonly execution: Execution,
    readonly parent?: Scope,
  ) {}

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
    const all = thrown instanceof AggregateError ? thrown.errors : [thrown];
    return (
      !!this.cancellation && all.length > 0 && all.every((one) => one instanceof CancelledError)
    );
  }
}

/** Something that code awaits, and that a cancellation can end. */
export interface Wait extends Deferred<unknown> {
  /** The number of its operation, if it has one. */
  id?: number;
  /** Whether it began after its cancellation, and the run's end should wait for it. */
  isCleanup?: boolean;
  /** A child that is cancelled gets `reason`. Without one, the engine names the run that asks. */
  cancel(error: CancelledError, reason?: string): void;
}

/** Node tracks promises for this only from the first handler, shield or race on. */
const scopes = new AsyncLocalStorage<Scope>();

export class Execution {
  readonly handlers = {
    signal: new Map<string, Handler>(),
    update: new Map<string, Handler>(),
    query: new Map<string, Handler>(),
    validate: new Map<string, Handler>(),
  };
  /** The newest turn. */
  turn!: Turn;
  /** The command that `continueAsNew` has made. The workflow must return it. */
  continuation: Outgoing | undefined;

  readonly workflow: AnyWorkflow;
  readonly #stray: (site: string) => void;
  readonly #context: Context<unknown>;
  readonly #main = new Scope(this);
  readonly #handlerScopes = new Map<number, Scope>();
  readonly #operations = new Map<number, Wait>();
  readonly #codes = new Map<number, StepCode>();
  readonly #conditions = new Map<Wait, () => unknown>();
  readonly #drawn = { now: 0, random: 0, uuid: 0 };
  /** The schemas of the signals that the code reads, by their number for the host. */
  #schemas: { schema: Schema<unknown>; where: string }[] | undefined;
  #controller: AbortController | undefined;
  /** The commands of the open turn. Undefined between turns. */
  #commands: Outgoing[] | undefined;
  #end: Outgoing | undefined;
  /** What the schema has done with the value of the open turn. */
  #effect: Effect | undefined;
  /** The time that predicates get in the open turn, once one has asked. */
  #predicateTime: number | undefined;
  #lastId = 0;
  #lastSettled = 0;
  #shields = 0;
  #isReadOnly = false;
  #isDead = false;

  constructor(
    workflow: AnyWorkflow,
    readonly begin: Begin,
    stray: (site: string) => void,
    contextOf: (execution: Execution) => Context<unknown>,
  ) {
    this.workflow = workflow;
    this.#stray = stray;
    this.#context = contextOf(this);
  }

  /** Applies an event, lets the code run until all of it waits, and returns its commands. */
  takeTurn(turn: Turn): Answer | Promise<Answer> {
    const { event } = turn;
    if (event.type === "check") {
      const { schema, where = "" } = this.#schemas?.[event.schema] ?? {};
      return answerOf(() => void checkReceived(schema, decode(event.value), where));
    }
    this.turn = turn;
    const commands: Outgoing[] = [];
    if (event.type === "query" || event.type === "validate") {
      return isolated(
        async () => void commands.push(...this.#answer(event).commands),
        (unhandled) => ({
          commands: unhandled.length
            ? [{ type: "answer", error: failureOf(unhandled[0]) }]
            : commands,
        }),
      );
    }
    return isolated(
      () => this.#runTurn(event, commands),
      (unhandled) =>
        unhandled.length ? this.#holdFor(unhandled[0]) : { commands, effect: this.#effect },
    );
  }

  async #runTurn(event: Event, commands: Outgoing[]): Promise<void> {
    this.#commands = commands;
    this.#effect = this.#predicateTime = undefined;
    this.#apply(event);
    do await settled();
    while (this.#wakeCondition());
    if (this.#end && this.#shields === 0 && !this.#awaitsCleanup(this.#end)) {
      commands.push(this.#end);
      this.#end = undefined;
    }
    this.#commands = undefined;
  }

  /** `Promise.all` rejects with its first branch, while the others may still be cleaning up. */
  #awaitsCleanup(end: Outgoing): boolean {
    if (!this.#main.cancellation || end.hold) return false;
    return [...this.#main.waits].some((wait) => wait.isCleanup) && this.patched(CLEANUP_PATCH);
  }

  #holdFor(thrown: unknown): Answer {
    this.#isDead = true;
    const { type, message, stack } = failureOf(thrown);
    const advice = "await the async function that has thrown it, or catch its errors";
    const error = (stack?.includes(message) ? stack : `${type}: ${message}`).split("\n", 3);
    const text = error.map((line) => line.trim()).join(" ");
    return { commands: [], hold: `an unhandled rejection (${text}); ${advice}` };
  }

  /** Drops the code. Its promises never settle, so its `finally` blocks do not run. */
  evict(): void {
    this.#isDead = true;
  }

  isPending(id: number | undefined): boolean {
    return id !== undefined && this.#operations.has(id);
  }

  /** Returns the function of a pending step. */
  codeOf(id: number): StepCode | undefined {
    return this.#codes.get(id);
  }

  #apply(event: Event): void {
    switch (event.type) {
      case "begin":
        void this.#runWorkflow();
        break;
      case "result": {
        const wait = this.#operations.get(event.id);
        // After an early turn, the host may still drop the value and run the step again.
        this.#codes.delete(this.#lastSettled);
        this.#lastSettled = event.id;
        try {
          if (event.error) throw errorOf(event.error);
          wait?.resolve(event.timed_out ? TIMED_OUT : decode(event.value ?? null));
        } catch (error) {
          wait?.reject(error);
        }
        break;
      }
      case "cancel":
        this.#main.cancel(event.reason);
        this.#controller?.abort(this.#main.cancellation);
        break;
      case "cancel_handler":
        this.#handlerScopes.get(event.handler)?.cancel(event.reason);
        break;
      case "signal":
      case "update":
        void this.#runHandler(event);
    }
  }

  async #runWorkflow(): Promise<void> {
    const { code, options, schema } = this.workflow;
    let end: Outgoing;
    try {
      const input = decode(this.begin.input);
      const result = await code(this.#context, this.received(schema, input, "input"));
      if (this.continuation && result !== this.continuation) {
        throw new CodeError("return the result of the call: `return ctx.continueAsNew(...)`");
      }
      end = this.continuation ?? { type: "return", value: encode(result, "result") };
    } catch (thrown) {
      const hold = options.holdOn?.some((errorClass) => thrown instanceof errorClass);
      end = this.#main.hasCancelled(thrown)
        ? { type: "cancelled" }
        : { type: "fail", error: failureOf(thrown), hold };
    }
    if (this.#isInTurn(`the end of the workflow ${this.workflow.name}`)) this.#end = end;
  }

  async #runHandler({
    type,
    name,
    value,
    handler,
  }: Extract<Event, { type: "signal" | "update" }>): Promise<void> {
    const scope = new Scope(this);
    const code = this.handlers[type].get(name) as Handler;
    this.#handlerScopes.set(handler, scope);
    let outcome: object;
    try {
      const result = await scopes.run(scope, code, decode(value ?? null));
      outcome = type === "update" ? { value: encode(result, "result") } : {};
    } catch (thrown) {
      outcome = scope.hasCancelled(thrown) ? { cancelled: true } : { error: failureOf(thrown) };
    }
    this.#handlerScopes.delete(handler);
    if (this.#isInTurn(`the end of the handler of ${name}`)) {
      this.#commands?.push({ type: "handled", handler, ...outcome });
    }
  }

  #answer({ type, name, value }: Extract<Event, { type: "query" | "validate" }>): Answer {
    return answerOf(() => {
      const result = this.readOnly(() => this.handlers[type].get(name)?.(decode(value ?? null)));
      return type === "query" ? encode(result, "result") : null;
    });
  }

  /** Returns the answer about a patch, which the host records. */
  patched(name: string, retired?: true): boolean {
    const value = this.turn.patches?.includes(name) ?? true;
    this.command({ type: "patched", name, value, retired });
    return value;
  }

  /** Returns the number under which the host has the values of a signal checked. */
  numberOf(schema: Schema<unknown> | undefined, where: string): number | undefined {
    if (schema === undefined) return undefined;
    this.#schemas ??= [];
    const known = this.#schemas.findIndex((one) => one.schema === schema && one.where === where);
    return known >= 0 ? known : this.#schemas.push({ schema, where }) - 1;
  }

  /**
   * Returns what a schema makes of a value that the run has got, or throws its refusal.
   *
   * A run that took the value before the schema did replays as it ran: the host says which effect
   * the journal has, and a patch serves the runs for which it cannot.
   */
  received(schema: Schema<unknown> | undefined, value: unknown, where: string): unknown {
    const recorded = this.turn.event.effect;
    const applies = () => recorded !== "none" && (this.patched(SCHEMA_PATCH) || !!recorded);
    this.#effect = "none";
    if (schema === undefined) return value;
    let result: unknown;
    try {
      result = checkReceived(schema, value, where);
    } catch (error) {
      if (!applies()) return value;
      this.#effect = "refusal";
      throw error instanceof PayloadMismatch ? withoutFrames(error) : error;
    }
    // A deploy may have added a default to a schema that had only reordered the keys.
    if (recorded === "order") result = inOrderOf(value, result);
    const effect = effectOf(value, result);
    if (effect === "value" && !applies()) return value;
    if (effect === "order" && recorded === "none") return value;
    this.#effect = effect;
    return result;
  }

  /** Throws if a schema refuses a value for another run. That run applies the schema itself. */
  checkSent(schema: Schema<unknown> | undefined, value: unknown, where: string): void {
    try {
      checkReceived(schema, value, where);
    } catch (error) {
      if (!this.patched(SCHEMA_PATCH)) return;
      throw error instanceof PayloadMismatch ? withoutFrames(error) : error;
    }
  }

  /** Calls a query handler, a validator or a predicate, which may neither wait nor change the run. */
  readOnly(code: () => unknown): unknown {
    const wasReadOnly = this.#isReadOnly;
    this.#isReadOnly = true;
    try {
      const result = code();
      if (!(result instanceof Promise)) return result;
      result.catch(() => {});
      throw new ReadOnlyViolation("a query handler, a validator or a predicate must not be async");
    } finally {
      this.#isReadOnly = wasReadOnly;
    }
  }

  /** Wakes one condition at a time, because its code may make the others false again. */
  #wakeCondition(): boolean {
    for (const [wait, predicate] of this.#conditions) {
      try {
        if (!this.readOnly(predicate)) continue;
        wait.resolve(true);
      } catch (error) {
        wait.reject(error);
      }
      return true;
    }
    return false;
  }

  /** Code that runs between turns has awaited something else than `ctx`, and the host holds its run. */
  #isInTurn(site?: string): boolean {
    if (this.#isDead) return false;
    if (this.#commands) return true;
    this.#isDead = true;
    this.#stray(site ?? callSite());
    return false;
  }

  /** Returns whether the caller may give commands. Throws if it may only read. */
  mayAct(): boolean {
    if (!this.#isReadOnly) return this.#isInTurn();
    throw new ReadOnlyViolation(
      "a query handler, a validator or a predicate must not change the run",
    );
  }

  /** Adds a command to the turn. */
  command(command: Outgoing): void {
    if (!this.mayAct()) return;
    if (this.turn.replaying) command.site = callSite();
    this.#commands?.push(command);
  }

  /** Begins an operation, whose result the host delivers in a later turn. */
  operation(command: Outgoing, signal?: AbortSignal, code?: StepCode): Wait {
    if (!this.mayAct()) return { ...deferred(), cancel: () => {} };
    signal?.throwIfAborted();
    const id = ++this.#lastId;
    command.id = id;
    this.command(command);
    const wait = this.#wait(signal, () => this.#operations.delete(id));
    const { cancel } = wait;
    wait.id = id;
    if (this.#main.cancellation) wait.isCleanup = CLEANUP_TYPES.includes(command.type);
    wait.cancel = (error, reason) => {
      if (!this.#operations.has(id) || !this.mayAct()) return;
      this.command({ type: "cancel", id, reason: reason?.toWellFormed() });
      cancel(error);
    };
    this.#operations.set(id, wait);
    if (code) this.#codes.set(id, code);
    return wait;
  }

  /** Waits until a predicate holds. `timer` is an operation that ends the wait with `false`. */
  condition(predicate: () => unknown, signal?: AbortSignal, timer?: Wait): Promise<unknown> {
    const wait: Wait = this.#wait(signal, () => {
      this.#conditions.delete(wait);
      timer?.cancel(new CancelledError("the condition has ended"));
    });
    this.#conditions.set(wait, predicate);
    timer?.promise.then(() => wait.resolve(false), wait.reject);
    return wait.promise;
  }

  #wait(signal: AbortSignal | undefined, forget: () => void): Wait {
    const scope = this.#scope();
    const { promise, resolve, reject } = deferred<unknown>();
    const abort = () =>
      wait.cancel(new CancelledError("the operation was aborted", { cause: signal?.reason }));
    const ending = (settle: (outcome: unknown) => void) => (outcome: unknown) => {
      scope.delete(wait);
      signal?.removeEventListener("abort", abort);
      forget();
      settle(outcome);
    };
    const fail = ending((error) => {
      noteDelivered(error);
      reject(error);
    });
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

  #scope(): Scope {
    const scope = scopes.getStore();
    return scope?.execution === this ? scope : this.#main;
  }

  /** Runs code in a scope that nothing cancels. A cancellation meanwhile is thrown after its end. */
  shield<T>(code: () => Promise<T>): Promise<T> {
    const result = deferred<T>();
    if (!this.mayAct()) return result.promise;
    const outer = this.#scope();
    const earlier = outer.cancellation;
    this.#shields++;
    scopes
      .run(new Scope(this), async () => code())
      .then((value) => {
        if (outer.cancellation === earlier) return value;
        noteDelivered(outer.cancellation);
        throw outer.cancellation;
      })
      .finally(() => this.#shields--)
      .then(result.resolve, result.reject);
    return result.promise;
  }

  /** Settles as the first of the promises does, and cancels what `begin` still has pending then. */
  race(begin: () => Iterable<unknown>): Promise<unknown> {
    const result = deferred<unknown>();
    if (!this.mayAct()) return result.promise;
    const scope = new Scope(this, this.#scope());
    scopes
      .run(scope, async () => Promise.race(begin()))
      .finally(() => scope.cancel("the operation has lost a race"))
      .then(result.resolve, result.reject);
    return result.promise;
  }

  get signal(): AbortSignal {
    this.#controller ??= new AbortController();
    if (this.#main.cancellation) this.#controller.abort(this.#main.cancellation);
    return this.#controller.signal;
  }

  /** Returns the time in microseconds. Queries and validators do not replay, so they record none. */
  now(): number {
    const clock = () => this.turn.now;
    if (!this.#isReadOnly) return this.draw("now", clock);
    if (!this.#commands || (this.begin.format_level ?? 0) < CLOCK_LEVEL) return clock();
    // Only a predicate is read-only within a turn. It may run often, so the turn records one time.
    this.#isReadOnly = false;
    this.#predicateTime ??= this.patched(CLOCK_PATCH) ? this.draw("now", clock) : clock();
    this.#isReadOnly = true;
    return this.#predicateTime;
  }

  /** Returns the next recorded value of a kind, or else a new one, which the host records. */
  draw<T>(type: "now" | "random" | "uuid", make: () => T): T {
    if (!this.mayAct()) return make();
    const value = (this.begin.recorded?.[type]?.[this.#drawn[type]++] as T | undefined) ?? make();
    this.command({ type, value });
    return value;
  }
}
