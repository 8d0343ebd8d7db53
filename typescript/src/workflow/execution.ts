/**
 * An execution is one load of a run's code. It turns the host's events into settled promises, and
 * the code's calls into commands.
 *
 * Each turn delivers one event and lasts until the code is at rest. The host repeats the events in
 * their recorded order, so that `Promise.race` and its like have the same result on replay.
 */

import type { AsyncResource } from "node:async_hooks";
import { randomUUID } from "node:crypto";
import { isPromise } from "node:util/types";
import type { AnyWorkflow } from "../definitions.js";
import { CancelledError, CodeError, ReadOnlyViolation, StepCancelled } from "../errors.js";
import { classNamesOf, errorOf, failureOf, withoutFrames } from "../failures.js";
import type { Begin, Check, Command, Effect, Event, Operation, Turn } from "../host/protocol.js";
import { LOSSY_VALUE, type LossReporter } from "../losses.js";
import type { ContextPropagator } from "../propagator.js";
import { refusalOfInput } from "../schema.js";
import { queueMicrotask, whenSettled } from "../timers.js";
import { decode, encode, encodeWithErrors, isConverterError, type Json } from "../values.js";
import { bound, contextOf } from "./async-context.js";
import type { Context } from "./context.js";
import type { Arrival, Continuation } from "./continuation.js";
import { beginTurn, type Globals, seededRandom, withPlainGlobals } from "./globals.js";
import { Handlers } from "./handlers.js";
import { type Level, lineOf, unhandledTexts, writeNow } from "./log.js";
import { LostWaits } from "./lost-waits.js";
import { Races } from "./races.js";
import { isolated } from "./rejections.js";
import { Schemas } from "./schemas.js";
import { idleWait, Scopes, type Wait } from "./scopes.js";
import { OwnSearch } from "./search.js";
import { atCallSite, callSite } from "./site.js";
import { type StepCode, StepCodes } from "./steps.js";
import { UnawaitedFailures, type UnawaitedSignals } from "./unawaited.js";

export type { StepCode };

/** The result of a wait whose timeout has passed. */
export const TIMED_OUT = Symbol("timed out");

/** The patch that marks where the end of a cancelled run has waited for cleanup. */
const CLEANUP_PATCH = "fusee-cleanup";
/** The patch that marks where a predicate has recorded the time. */
const CLOCK_PATCH = "fusee-clock";
/** A run below this format level may return to an SDK that cannot replay such a time. */
const CLOCK_LEVEL = 6;
/** From this format level on, a deploy may change a run's reads of the time and its maps' limits. */
const EDITS_LEVEL = 7;
/** From this format level on, the code has the run's own globals, and exact copies of errors. */
const GLOBALS_LEVEL = 9;
const RANKED_TYPES = ["sleep", "wait", "child"];
/** The operations that count as cleanup. A timer or a wait may have lost a race, and never end. */
const CLEANUP_TYPES = ["step", "send", "cancel_run", "outcome"];

/** The answer to a turn. `hold` says what the code has made that it cannot go on with. */
export interface Answer {
  commands: Command[];
  hold?: string;
  effect?: Effect | undefined;
  awaited?: true | undefined;
}

/** What an execution needs of its session. */
interface Surroundings extends LossReporter {
  readonly inherited: AsyncResource | undefined;
  readonly propagator: ContextPropagator | undefined;
  /** The names of the error classes that were registered when the session began. */
  readonly earlyErrors: ReadonlySet<string>;
  diagnose(code: string, text: string, subject: string): void;
  workflowOf(name: string, version: string): AnyWorkflow | undefined;
}

/** Returns the answer to an event that only reads: a function's result, or its error. */
export function answerOf(read: () => Json | undefined): Answer {
  try {
    return { commands: [{ type: "answer", value: read() }] };
  } catch (thrown) {
    return { commands: [{ type: "answer", error: failureOf(thrown) }] };
  }
}

/** If `holdOn` has something else than classes, the run is held too, so that a deploy can mend it. */
function isHeld(thrown: unknown, holdOn: AnyWorkflow["options"]["holdOn"]): boolean | undefined {
  try {
    return holdOn?.some((errorClass) => thrown instanceof errorClass);
  } catch {
    return true;
  }
}

export class Execution {
  readonly scopes = new Scopes(this);
  readonly handlers = new Handlers(this);
  readonly schemas = new Schemas(this);
  readonly steps: StepCodes;
  /** The newest turn. */
  turn!: Turn;
  /** Present once the code has called `continueAsNew`. */
  continuation: Continuation | undefined;
  /** Present once the code has called `waitFor`. */
  unawaitedSignals: UnawaitedSignals | undefined;
  /** Present from `GLOBALS_LEVEL` on. */
  readonly lostWaits: LostWaits | undefined;
  /** How many operations the code has called or received, which is the same on each replay. */
  journalSize = 0;
  /** Whether the host has been told of the workflow's end. */
  hasEnded = false;

  readonly workflow: AnyWorkflow;
  readonly #stray: (site: string) => void;
  readonly #ctx: Context<unknown>;
  readonly #main = this.scopes.main;
  readonly #session: Surroundings;
  readonly #asyncContext: AsyncResource;
  readonly #operations = new Map<number, Wait>();
  readonly #conditions = new Map<Wait, () => unknown>();
  readonly #drawn = { now: 0, random: 0, uuid: 0 };
  readonly #races = new Races(this);
  readonly #globals: Globals | undefined;
  /** Gives the globals back at the end of the open turn. */
  #restoreGlobals: (() => void) | undefined;
  /** The time that `Date` gives in the open turn, once the code has asked. */
  #dateTime: number | undefined;
  #search: OwnSearch | undefined;
  #controller: AbortController | undefined;
  /** The commands of the open turn. Undefined between turns. */
  #commands: Command[] | undefined;
  #end: Command | undefined;
  #hold: string | undefined;
  /** The time that predicates get in the open turn, once one has asked. */
  #predicateTime: number | undefined;
  /** Present once a step has failed. */
  #failures: UnawaitedFailures | undefined;
  /** Whether the open turn's event is the failure of an awaited step, after the workflow's end. */
  #isAwaited: true | undefined;
  /** By its promise, the ID of each cancelled operation, or 0 if it has never begun. */
  #cancelled: WeakMap<object, number> | undefined;
  /** The patches whose last answer was false. */
  #oldBranches: Set<string> | undefined;
  #lastId = 0;
  /** How many maps have begun since the last operation. */
  #maps = 0;
  #isReadOnly = false;
  #isDead = false;
  /** Whether the code has made no call since its promise callbacks last ran out. */
  #isAtRest = false;

  constructor(
    workflow: AnyWorkflow,
    readonly begin: Begin,
    session: Surroundings,
    stray: (site: string) => void,
    ctxOf: (execution: Execution) => Context<unknown>,
  ) {
    this.workflow = workflow;
    this.#session = session;
    this.#asyncContext = contextOf(this.#main, session.inherited);
    this.steps = new StepCodes(session.propagator);
    this.#stray = stray;
    this.#ctx = ctxOf(this);
    if (begin.format_level < GLOBALS_LEVEL) return;
    const lostWaits = new LostWaits(this);
    this.lostWaits = lostWaits;
    this.#globals = {
      now: () => {
        this.#dateTime ??= this.now();
        return Math.floor(this.#dateTime / 1000);
      },
      // Libraries draw many numbers, and not the same ones in each release, so none is recorded.
      random: seededRandom(`${begin.id} ${begin.began_at}`),
      uuid: () => (this.#isReadOnly ? withPlainGlobals(randomUUID) : this.draw("uuid", randomUUID)),
      race: (racers, plain) => lostWaits.race(racers, () => this.#races.race(racers, plain)),
      noteLostField: (code, text) => {
        if (this.turn.replaying) return;
        this.#commands?.push({ type: "diagnostic", code, text: text + atCallSite(), strict: true });
      },
    };
  }

  /** Applies an event, lets the code run until all of it waits, and returns its commands. */
  takeTurn(turn: Turn): Answer | Promise<Answer> {
    const { event } = turn;
    if (event.type === "check") return answerOf(() => void this.#check(event));
    this.turn = turn;
    const commands: Command[] = [];
    if (event.type === "query" || event.type === "validate") {
      const read = () => this.handlers.read(event.type, event.name, event.value);
      return isolated(
        (end) => {
          commands.push(...answerOf(read).commands);
          whenSettled(end);
        },
        (unhandled) => {
          this.reportUnhandled(unhandled);
          return { commands };
        },
      );
    }
    this.schemas.effect = this.#predicateTime = this.#dateTime = this.#isAwaited = undefined;
    return this.#runTurn(commands, event);
  }

  #check(event: Check): void {
    if (!event.step) {
      this.schemas.check(event);
      return;
    }
    const refusal = refusalOfInput(this.steps.get(event.step)?.schema, event.value);
    if (refusal) throw refusal;
  }

  /** Returns the definition that the engine has for a child, if it has one. */
  registered(name: string, version: string | undefined): AnyWorkflow | undefined {
    return version === undefined ? undefined : this.#session.workflowOf(name, version);
  }

  #runTurn(commands: Command[], event?: Event): Promise<Answer> {
    return isolated<Answer>(
      (end) => this.#asyncContext.runInAsyncScope(this.#runCode, this, commands, event, end),
      (unhandled) => {
        this.#restoreGlobals?.();
        if (this.#failures?.endTurn(unhandled) && this.hasEnded) this.#isAwaited = true;
        // A library such as Node's streams may take several ticks, and call `ctx` after the rest.
        const goesOn = !this.#isAtRest && !this.#isDead;
        if (unhandled.length > 0) this.reportUnhandled(unhandled);
        if (!goesOn) this.#endTurn(commands);
        this.#commands = undefined;
        if (this.#hold) return { commands: [], hold: this.#hold };
        if (goesOn) return this.#runTurn(commands);
        return { commands, effect: this.schemas.effect, awaited: this.#isAwaited };
      },
    );
  }

  #runCode(commands: Command[], event: Event | undefined, end: () => void): void {
    this.#commands = commands;
    this.#restoreGlobals = this.#globals && beginTurn(this.#globals);
    if (event) this.#apply(event);
    const wake = () => {
      if (this.#wakeCondition() || this.#releaseSignal()) return whenSettled(onSettled);
      this.#isAtRest = true;
      end();
    };
    // Predicates run after the other ticks that are due, and stored runs depend on that order.
    const onSettled = () =>
      this.#conditions.size > 0 || this.continuation ? queueMicrotask(wake) : wake();
    whenSettled(onSettled);
  }

  #endTurn(commands: Command[]): void {
    if (this.#end && this.#mayEnd()) {
      this.continuation?.end();
      if (this.#end.type === "continue") this.lostWaits?.leaveSignals();
      this.#checkDropped(this.#end);
      commands.push(this.#end);
      this.#end = undefined;
      this.hasEnded = true;
    } else {
      if (this.hasEnded) this.handlers.reportDelayedEnds();
      else if (this.#operations.size === 0) this.#checkStuck();
      this.continuation?.rest();
    }
  }

  /** Warns of a run that no event can wake. */
  #checkStuck(): void {
    if (this.#conditions.size > 0 || this.#controller || this.handlers.takesMessages) return;
    const text = () =>
      "waits for something that ctx has not returned, such as a request, or a limiter or a promise" +
      " that several runs share; use a step for the first, and ctx.map or a step's limits for the rest";
    this.warn("stuck-run", text);
  }

  /** Warns of the failures, the signals and the waits that the code has never awaited. */
  #checkDropped({ type }: Command): void {
    if (type === "return" || type === "continue") this.#failures?.report(this);
    if (type === "continue") this.unawaitedSignals?.report(this);
    if (type !== "return" || !this.hasPending((wait) => !!wait.isUnawaited)) return;
    const text = () =>
      "ends while a sleep or a waitFor is pending that nothing has awaited, so the code has gone on" +
      " without it; await it, or begin it only where you do";
    this.warn("unawaited-operation", text);
  }

  /** Gives the code a signal that it has missed after `continueAsNew`, if it goes on after all. */
  #releaseSignal(): boolean {
    return !!this.continuation && !this.#mayEnd() && this.continuation.release();
  }

  #mayEnd(): boolean {
    return !!this.#end && !this.scopes.shieldsWorkflow() && !this.#awaitsCleanup(this.#end);
  }

  /** `Promise.all` and `ctx.map` reject with one branch, while the others may still be cleaning up. */
  #awaitsCleanup(end: Command): boolean {
    if (end.type === "fail" && end.hold) return false;
    return [...this.#main.waits].some((wait) => wait.isCleanup) && this.patched(CLEANUP_PATCH);
  }

  /** Has the host discard the open turn and hold the run. `what` continues "the code has made". */
  hold(what: string): void {
    this.#hold = what;
    this.#isDead = true;
  }

  get search(): OwnSearch {
    this.#search ??= new OwnSearch(this.begin);
    return this.#search;
  }

  /** Holds the run if no converter reads a recorded value, so that no `catch` takes that for a failure. */
  holdsFor(error: unknown): boolean {
    if (!isConverterError(error)) return false;
    this.hold(`a read of a recorded value, but ${error.message}`);
    return true;
  }

  /** Drops the code. Its promises never settle, so its `finally` blocks do not run. */
  evict(): void {
    this.#isDead = true;
  }

  isPending(id: number | undefined): boolean {
    return id !== undefined && this.#operations.has(id);
  }

  hasPending(matches: (wait: Wait) => boolean): boolean {
    return [...this.#operations.values()].some(matches);
  }

  /** Returns the function of a pending step. */
  codeOf(id: number): StepCode | undefined {
    return this.steps.get(id);
  }

  #apply(event: Event): void {
    if (this.#globals) this.#rank(event);
    switch (event.type) {
      case "begin":
        void this.#runWorkflow();
        break;
      case "result":
        this.steps.settle(event.id);
        if (event.error && event.asks_classes) {
          const restored = classNamesOf(event.error);
          const late = restored.filter((name) => !this.#session.earlyErrors.has(name));
          this.#commands?.push({ type: "error_classes", restored, late });
        }
        if (this.#operations.get(event.id)?.type === "wait" && !event.error && !event.timed_out) {
          this.#receiveSignal(event, () => this.#settle(event));
        } else {
          this.#settle(event);
        }
        break;
      case "cancel":
        this.#main.cancel(event.reason);
        this.#controller?.abort(this.#main.cancellation);
        break;
      case "cancel_handler":
        this.handlers.cancel(event.handler, event.reason);
        break;
      case "signal":
        this.journalSize++;
        this.#receiveSignal(event, () => void this.handlers.run(event));
        break;
      case "update":
        this.journalSize++;
        void this.handlers.run(event);
    }
  }

  #rank(event: Event): void {
    const wait = event.type === "result" ? this.#operations.get(event.id) : undefined;
    if (event.type !== "result" || !wait || !RANKED_TYPES.includes(wait.type ?? "")) {
      this.#races.noteEvent({});
    } else {
      this.#races.noteEvent(event, wait.result ?? wait.promise);
    }
  }

  #receiveSignal(arrival: Arrival, deliver: () => void): void {
    if (this.continuation) this.continuation.receive(arrival, deliver);
    else deliver();
  }

  #settle(event: Extract<Event, { type: "result" }>): void {
    const wait = this.#operations.get(event.id);
    try {
      if (event.error) throw errorOf(event.error, !this.#globals);
      if (wait && event.number) wait.signal = { number: event.number, turn: this.turn };
      wait?.resolve(event.timed_out ? TIMED_OUT : decode(event.value ?? null));
    } catch (error) {
      if (wait && this.holdsFor(error)) return;
      if (wait?.type === "step") {
        this.#failures ??= new UnawaitedFailures();
        this.#failures.add(wait.promise, error);
      }
      wait?.reject(error);
    }
  }

  async #runWorkflow(): Promise<void> {
    const { code, options, schema } = this.workflow;
    let end: Command;
    try {
      const input = decode(this.begin.input);
      const result = await code(this.#ctx, this.schemas.received(schema, input, "input"));
      const next = this.continuation?.command;
      if (next && result !== next) {
        throw new CodeError("return the result of the call: `return ctx.continueAsNew(...)`");
      }
      const encodeResult = this.#globals ? encodeWithErrors : encode;
      end = next ?? { type: "return", value: encodeResult(result, "result", this) };
    } catch (thrown) {
      if (this.holdsFor(thrown)) return;
      const hold = isHeld(thrown, options.holdOn);
      end = this.#main.hasCancelled(thrown)
        ? { type: "cancelled" }
        : { type: "fail", error: failureOf(thrown), hold };
    }
    if (this.#isInTurn(`the end of the workflow ${this.workflow.name}`)) this.#end = end;
  }

  /** Returns the answer about a patch, which the host records. */
  patched(name: string, retired?: true): boolean {
    const value = this.turn.patches?.includes(name) ?? true;
    const command: Command = { type: "patched", name, value, retired };
    if (!value) this.#oldBranches = (this.#oldBranches ?? new Set()).add(name);
    // The host compares the site with that of the first answer.
    else if (this.#oldBranches?.delete(name)) command.site = callSite();
    this.command(command);
    return value;
  }

  /** Like `patched`, but also records the time, because a replay lists a patch only if a call follows it. */
  patchedAlone(name: string): boolean {
    const value = this.patched(name);
    if (value) this.now();
    return value;
  }

  /** Whether the results of the run's steps keep hidden properties, and all the data of errors. */
  get keepsWholeResults(): boolean {
    return this.begin.format_level >= GLOBALS_LEVEL;
  }

  get acceptsEdits(): boolean {
    return this.begin.format_level >= EDITS_LEVEL;
  }

  /** Returns a function that gives a map its limit for each decision. A replay gets the recorded one. */
  mapLimit(wanted: number): () => number {
    const name = `${this.#lastId}.${this.#maps++}`;
    let [decisions, size] = [0, 0];
    return () => {
      const key = `${name}.${decisions++}`;
      const recorded = this.begin.recorded?.map_limits?.[key];
      if (recorded) size = recorded;
      else if (size !== wanted && !this.turn.patches && this.acceptsEdits) {
        size = wanted;
        this.command({ type: "map_limit", key, size });
      }
      return size || wanted;
    };
  }

  /** Calls a query handler, a validator or a predicate, which may neither wait nor change the run. */
  readOnly(code: () => unknown): unknown {
    const wasReadOnly = this.#isReadOnly;
    this.#isReadOnly = true;
    try {
      const result = code();
      if (!isPromise(result)) return result;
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
    this.#isAtRest = false;
    if (this.#commands) return true;
    this.#isDead = true;
    this.#stray(site ?? `${callSite()}${this.steps.current ? " (in the function of a step)" : ""}`);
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
  command(command: Command): void {
    if (!this.mayAct()) return;
    const { replaying, omit_sites, needs_sites } = this.turn;
    const isOmitted = omit_sites && command.type === "step";
    if (needs_sites || (replaying && !isOmitted)) command.site = callSite();
    this.#commands?.push(command);
  }

  /** Adds a command that takes a position in the journal. */
  record(command: Command): void {
    this.command(command);
    this.journalSize++;
  }

  /** Adds a command that no call on `ctx` has given. `site` says what has. */
  add(command: Command, site: string): void {
    if (this.#isInTurn(site)) this.#commands?.push(command);
  }

  /** Logs a line. A step, a query handler and a validator do not replay, so theirs is written now. */
  log(level: Level, text: string): void {
    if (this.#commands && !this.steps.current) this.command(lineOf(level, text));
    else if (this.#isReadOnly || this.steps.current) writeNow(this, level, text);
    else this.#isInTurn();
  }

  /** Reports a diagnostic about the code, unless it replays. `subject` tells occurrences apart. */
  warn(code: string, text: () => string, subject = ""): void {
    if (this.#commands && this.turn.replaying) return;
    const { name } = this.workflow;
    const { id, ordinal } = this.begin;
    if (this.#commands) this.#commands.push({ type: "diagnostic", code, text: text(), subject });
    else this.#session.diagnose(code, `${id}/${ordinal} ${text()}`, `${name} ${subject}`);
  }

  /** If the loss is an error, the host discards the turn, so workflow code gets no exception. */
  reportLoss(text: string): void {
    this.warn(LOSSY_VALUE, () => text, `${this.workflow.name} ${text}`);
  }

  /** Reports the losses of values that no turn records. */
  get outsideTurns(): LossReporter {
    return this.#session;
  }

  reportUnhandled(errors: unknown[]): void {
    for (const text of unhandledTexts(errors)) this.warn("unawaited-failure", () => text);
  }

  /** Returns the wait of a call that is refused for a cancellation. In a held run it never ends. */
  refused(error: CancelledError): Wait {
    const wait = idleWait(this.#isDead ? undefined : error);
    this.#noteCancelled(wait, 0);
    return wait;
  }

  #noteCancelled(wait: Wait, id: number): void {
    this.#cancelled = (this.#cancelled ?? new WeakMap()).set(wait.promise, id);
  }

  /** Returns how an operation has really ended, even if the code has cancelled it. */
  outcomeOf(promise: Promise<unknown>): Promise<unknown> {
    if (!this.mayAct()) return idleWait().promise;
    const id = this.#cancelled?.get(promise);
    if (id === undefined) {
      return promise.catch((cause) => {
        if (!(cause instanceof CancelledError) || this.#cancelled?.has(promise)) throw cause;
        const text =
          "ctx.outcome needs the promise that ctx.step has returned, and not one that is derived from it";
        throw new TypeError(text, { cause });
      });
    }
    if (id === 0) {
      return Promise.reject(
        withoutFrames(new StepCancelled("the step was cancelled before it began")),
      );
    }
    delete this.steps.get(id)?.onLateReturn; // The code learns of a late success.
    return this.operation({ type: "outcome", operation: id }).promise;
  }

  /** Begins an operation, whose result the host delivers in a later turn. */
  operation(command: Operation, signal?: AbortSignal, code?: StepCode): Wait {
    if (!this.mayAct()) return idleWait();
    signal?.throwIfAborted();
    const refusal = this.scopes.refusal();
    if (refusal) return this.refused(refusal);
    this.scopes.noteOperation();
    this.continuation?.noteCall(command.type);
    const id = ++this.#lastId;
    this.#maps = 0;
    this.record(Object.assign(command, { id }));
    const wait = this.scopes.wait(signal, () => this.#operations.delete(id));
    const { cancel } = wait;
    wait.id = id;
    wait.type = command.type;
    if (this.#main.cancellation || this.scopes.current.isInFailedMap) {
      wait.isCleanup = CLEANUP_TYPES.includes(command.type);
      this.scopes.cleanups++;
    }
    wait.cancel = (error, reason) => {
      if (!this.#operations.has(id) || !this.mayAct()) return;
      this.command({ type: "cancel", id, reason: reason?.toWellFormed() });
      this.#noteCancelled(wait, id);
      if (!(command.type === "step" && command.read_only)) this.#watchCancelled(id);
      cancel(error);
    };
    this.#operations.set(id, wait);
    if (code) this.steps.add(id, code);
    return wait;
  }

  /** Warns if the function of a cancelled step succeeds after cleanup has begun. */
  #watchCancelled(id: number): void {
    const code = this.steps.get(id);
    if (!code) return;
    const { cleanups } = this.scopes;
    code.onLateReturn = (name) => {
      const text = () =>
        `has begun its cleanup while the cancelled step ${name} still ran, and that step has now` +
        " succeeded; put a step that cleanup must undo into ctx.shield, or let it throw when s.signal aborts";
      if (this.scopes.cleanups > cleanups) this.warn("cleanup-before-step", text, name);
    };
  }

  /** Waits until a predicate holds. `timerOf` may begin an operation that ends it with `false`. */
  condition(
    predicate: () => unknown,
    signal: AbortSignal | undefined,
    timerOf: () => Wait | undefined,
  ): Promise<unknown> {
    if (!this.mayAct()) return idleWait().promise;
    signal?.throwIfAborted();
    const refusal = this.scopes.refusal();
    if (refusal) return this.refused(refusal).promise;
    if (this.readOnly(predicate)) return Promise.resolve(true);
    this.continuation?.noteCall("condition");
    const timer = timerOf();
    const wait: Wait = this.scopes.wait(signal, () => {
      this.#conditions.delete(wait);
      timer?.cancel(new CancelledError("the condition has ended"));
    });
    this.#conditions.set(wait, bound(predicate));
    timer?.promise.then(() => wait.resolve(false), wait.reject);
    return wait.promise;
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
    if (!this.#commands) return clock();
    if (this.begin.format_level < CLOCK_LEVEL) {
      const text = () =>
        `calls ctx.now() in a predicate${atCallSite()}, which gets a later time on replay below` +
        ` format level ${CLOCK_LEVEL}; give the condition a timeout instead`;
      this.warn("unrecorded-predicate-time", text);
      return clock();
    }
    // Only a predicate is read-only within a turn. It may run often, so the turn records one time.
    this.#isReadOnly = false;
    const isRecorded = () => this.patched(CLOCK_PATCH) || this.acceptsEdits;
    this.#predicateTime ??= isRecorded() ? this.draw("now", clock) : clock();
    this.#isReadOnly = true;
    return this.#predicateTime;
  }

  /** Returns the next recorded value of a kind, or else a new one, which the host records. */
  draw<T>(type: "now" | "random" | "uuid", make: () => T): T {
    if (!this.mayAct()) return withPlainGlobals(make);
    const recorded = this.begin.recorded?.[type]?.[this.#drawn[type]++] as T | undefined;
    const value = recorded ?? withPlainGlobals(make);
    this.record({ type, value } as Command);
    return value;
  }
}
