/** `ctx`: everything that workflow code may wait for, and everything that it may ask of the world. */

import { randomUUID } from "node:crypto";
import { format } from "node:util";
import { isPromise } from "node:util/types";
import {
  type Arguments,
  nameOf,
  type Query,
  type Signal,
  type Step,
  type Stream,
  type Update,
  type WorkflowRef,
} from "../definitions.js";
import { CodeError } from "../errors.js";
import type { Command, Operation } from "../host/protocol.js";
import {
  checkOptions,
  type Duration,
  durationOf,
  mistakeIn,
  type Retry,
  type RunOptions,
  type Search,
  type StepOptions,
  searchOf,
  wireOptions,
  wireStepOptions,
} from "../options.js";
import { withDrawnDefaults } from "../schema.js";
import type { StepContext } from "../steps/attempt.js";
import { callStep } from "../steps/threads/pool.js";
import { encode, encodeOption, type Json } from "../values.js";
import { encodeCall, inputOf, mapped, nothing, stepInputOf, textOf } from "./calls.js";
import { Continuation } from "./continuation.js";
import { type Execution, type StepCode, TIMED_OUT } from "./execution.js";
import type { Message } from "./handlers.js";
import type { Level } from "./log.js";
import { type Child, type ExternalRun, externalRun, startChild } from "./other-runs.js";
import type { Scope } from "./scopes.js";
import { UnawaitedSignals, watchAwait } from "./unawaited.js";

export type { Child, ExternalRun };

/** Cancels one operation, such as the loser of a race. Abort the signal from workflow code only. */
export interface Cancellable {
  signal?: AbortSignal;
}

export interface ChildOptions extends RunOptions, Cancellable {
  /** What happens to the child when its parent ends. */
  closePolicy?: "cancel" | "terminate" | "abandon";
  /** What cancelling this operation does. */
  onCancel?: StepOptions["onCancel"];
}

export interface CompletionOptions extends Cancellable {
  timeout?: Duration;
  heartbeat?: Duration;
  retry?: Retry;
}

/** What the outside world needs to complete an operation. */
export interface Completion {
  token: string;
  /** The route of the token, if the setting `public_url` is there. */
  url: string | null;
}

export interface UpdateHandlers<Input, Output> {
  /** Throws to reject the update, which then leaves no trace. It must not change anything. */
  validate?: (input: Input) => void;
  handle: (input: Input) => Output | Promise<Output>;
}

/** The handlers of an update that has only a name. */
interface NamedUpdateHandlers<Input, Output> extends UpdateHandlers<Input, Output> {
  /** Returns the reason, or throws, to reject the update. It must not change anything. */
  validate?: (input: Input) => string | undefined | void;
}

// biome-ignore lint/suspicious/noExplicitAny: without a definition, nothing gives an input its type.
type Untyped = any;

type Log = Record<"debug" | "info" | "warn" | "error", (...parts: unknown[]) => void>;

function messageOf(given: string | (Message & { kind: string }), kind: string): Message {
  if (typeof given !== "string") return { name: nameOf(given, kind), schema: given.schema };
  if (given === "") throw new TypeError(`the name of the ${kind} must not be empty`);
  return { name: given.toWellFormed(), isPlain: true };
}

/** The patch that marks where a call has been refused for its options. */
const OPTIONS_PATCH = "fusee-options";
/** The patch that marks where a signal's `undefined` has become `null`, to differ from a timeout. */
const SIGNAL_PATCH = "fusee-signal";
/** The patch that marks where an option that is `undefined` has left a step's own option in force. */
const UNDEFINED_PATCH = "fusee-undefined";
/** In a run below this format level, a step worker gets `null` for an absent input. */
const UNDEFINED_INPUT_LEVEL = 6;
const CONCURRENCY = 100;
const WAIT_OPTIONS = ["timeout", "signal"];

/** The first argument of a workflow. `Input` is the workflow's input, for `continueAsNew`. */
export class Context<Input = never> {
  readonly #execution: Execution;
  /** By the name of a signal, the newest wait for it, the event of its turn and its scope. */
  #waits: Map<string, { id: number; turn: object; scope: Scope }> | undefined;

  constructor(execution: Execution) {
    this.#execution = execution;
  }

  /** The ID of the run. */
  get id(): string {
    return this.#execution.begin.id;
  }

  /** The number of the run among those of its ID, from 1. */
  get ordinal(): number {
    return this.#execution.begin.ordinal;
  }

  /** The headers that the start has given. */
  get headers(): Readonly<Record<string, string>> {
    return this.#execution.begin.headers ?? {};
  }

  /** If a schedule has started the run: its name, the time that the run is for, and whether it was triggered. */
  get schedule(): { name: string; scheduledAt: Date; isManual: boolean } | undefined {
    const start = this.#execution.begin.schedule;
    if (!start) return undefined;
    const scheduledAt = new Date(start.scheduled_at / 1000);
    return { name: start.name, scheduledAt, isManual: start.is_manual ?? false };
  }

  /** Aborts when the run is cancelled. */
  get signal(): AbortSignal {
    return this.#execution.signal;
  }

  /** True while the code repeats recorded work. No operation may depend on it. */
  get isReplaying(): boolean {
    return this.#execution.turn.replaying ?? false;
  }

  /** True once the journal is so large that the run should continue as a new one. */
  get shouldContinueAsNew(): boolean {
    return this.#execution.turn.should_continue ?? false;
  }

  /** How many handlers of updates have begun and not ended. */
  get runningUpdates(): number {
    return this.#execution.handlers.running.update;
  }

  /** How many handlers of signals have begun and not ended. */
  get runningSignalHandlers(): number {
    return this.#execution.handlers.running.signal;
  }

  /** Returns how many operations the run has had so far, and the same number on replay. */
  journalSize(): number {
    return this.#execution.journalSize;
  }

  /** In the function of a step, returns that step's idempotency key, which is also `s.key`. */
  key(): string {
    const attempt = this.#execution.steps.current;
    if (attempt?.isRunning) return attempt.key;
    throw new CodeError(
      'ctx.key() works only while the function of a step runs, as in ctx.step("charge", () =>' +
        " charge(ctx.key())); for a key that several steps share, use ctx.uuid()",
    );
  }

  /** Like `console`, but a replay does not repeat its lines. A step's function may use it too. */
  get log(): Log {
    const at =
      (level: Level) =>
      (...parts: unknown[]) =>
        this.#execution.log(level, format(...parts));
    return { debug: at("debug"), info: at("info"), warn: at("warning"), error: at("error") };
  }

  /** Throws for a mistake in options, unless the run has passed this call under an SDK that ignored it. */
  #checkOptions(call: string, options: unknown, known?: readonly string[]): void {
    const mistake = mistakeIn(call, options, known);
    if (mistake && this.#execution.patched(OPTIONS_PATCH)) throw mistake;
  }

  /** Returns a step's options with those of a call. One that is `undefined` is not given. */
  #overridden(own: StepOptions, given: StepOptions): StepOptions {
    if (own && Object.keys(given).length === 0) return own;
    const merged: Record<string, unknown> = { ...own, ...given };
    const erased = Object.entries(own ?? {}).filter(([name, value]) => {
      return value !== undefined && merged[name] === undefined;
    });
    const restores = erased.length > 0 && this.#execution.patched(UNDEFINED_PATCH);
    return restores ? { ...merged, ...Object.fromEntries(erased) } : merged;
  }

  /**
   * A pool runs its own step of that name, and never the closure. Released programs may rely on that,
   * so a call without a pool timeout gets only a warning.
   */
  #refuseClosureInPool(name: string, { pool, poolTimeout }: StepOptions): void {
    const text = () =>
      `passes a closure as the step ${name}, which cannot run in the pool ${pool}; define the step` +
      " with step() or remoteStep(), and pass that definition to ctx.step";
    if (poolTimeout !== undefined) throw new TypeError(`the workflow ${text()}`);
    this.#execution.warn("ignored-option", text, name);
  }

  /** Runs a step, and records its input and its outcome. The options override the step's own. */
  step<StepInput, Output>(
    step: Step<StepInput, Output>,
    ...rest: Arguments<NoInfer<StepInput>, StepOptions & Cancellable>
  ): Promise<Output>;
  /** Runs a closure as a step. Only its outcome is recorded. */
  step<Output>(
    name: string,
    code: (s: StepContext) => Output | Promise<Output>,
    options?: StepOptions & Cancellable,
  ): Promise<Output>;
  step(
    step: Step<never, unknown> | string,
    given?: unknown,
    all: StepOptions & Cancellable = {},
  ): Promise<unknown> {
    this.#checkOptions("ctx.step", all);
    const { signal, ...options } = all;
    if (typeof step === "string") {
      if (typeof given !== "function") throw new TypeError(`step ${step} needs a function`);
      if (options.pool !== undefined) this.#refuseClosureInPool(step, options);
      const command: Operation = {
        ...wireStepOptions(options),
        type: "step",
        name: textOf(step, "a name"),
      };
      return this.#execution.operation(command, signal, (_, s) => given(s)).promise;
    }
    const name = nameOf(step, "step");
    let input = stepInputOf(this.#execution, given, name);
    let unchecked: true | undefined;
    if (step.schema)
      input = withDrawnDefaults(step.schema, input, () => {
        unchecked = true;
      });
    if (input) input = this.#execution.steps.values.share(input);
    const isForNodeWorker = step.code && (options.pool ?? step.options?.pool);
    if (
      input === undefined &&
      isForNodeWorker &&
      this.#execution.begin.format_level >= UNDEFINED_INPUT_LEVEL
    ) {
      input = encode(undefined);
    }
    const chosen = this.#overridden(step.options, options);
    const command: Operation = {
      ...wireStepOptions(chosen),
      type: "step",
      name,
      input,
      readable: true,
      unchecked,
    };
    const code: StepCode = (value, s) => callStep(step, value, s);
    code.input = input;
    if (step.schema) code.schema = step.schema;
    return this.#execution.operation(command, signal, code).promise;
  }

  /**
   * Waits until a step has really ended, even if it was cancelled. Pass the promise of `ctx.step`.
   *
   * It returns the function's value, or throws its error. It throws `StepCancelled` if the function
   * has not finished, which does not prove that it had no effect. For a step that is not cancelled,
   * it is the same as awaiting the promise.
   *
   * @example
   * ```ts
   * const stop = new AbortController();
   * const payment = ctx.step(charge, 990, { signal: stop.signal });
   * await ctx.sleep("1m");
   * stop.abort();
   * await ctx.outcome(payment);
   * ```
   */
  outcome<Output>(step: Promise<Output>): Promise<Output> {
    if (!isPromise(step)) {
      throw new TypeError(
        "ctx.outcome needs the promise that ctx.step has returned; do not await it first",
      );
    }
    return this.#execution.outcomeOf(step) as Promise<Output>;
  }

  /**
   * Waits for a duration, or until a time. The timer survives a restart.
   *
   * @example
   * ```ts
   * await ctx.sleep("14d");
   * await ctx.sleep(new Date("2030-01-01"));
   * ```
   */
  sleep(time: Duration | Date, options?: Cancellable): Promise<void>;
  /** Like that, with a name for the journal. */
  sleep(name: string, time: Duration | Date, options?: Cancellable): Promise<void>;
  sleep(...given: unknown[]): Promise<void> {
    const hasName =
      given[1] !== undefined && (typeof given[1] !== "object" || given[1] instanceof Date);
    const [name, time, options] = hasName ? given : [undefined, ...given];
    if (time instanceof Date) encodeOption(time, "the time of a sleep");
    const end =
      time instanceof Date
        ? { until: time.getTime() * 1000 }
        : { duration: durationOf(time, "the time of a sleep") };
    const command: Operation = {
      type: "sleep",
      name: hasName ? textOf(name, "a name") : undefined,
      ...end,
    };
    const wait = this.#execution.operation(command, (options as Cancellable)?.signal);
    const result = mapped(wait.promise, nothing);
    wait.result = result;
    watchAwait(result, wait);
    return result;
  }

  /** Returns the next value of a signal. With a timeout, only that gives `undefined`. */
  waitFor<Value>(
    signal: Signal<Value>,
    options?: Cancellable & { timeout?: undefined },
  ): Promise<Value>;
  waitFor<Value>(
    signal: Signal<Value>,
    options: Cancellable & { timeout?: Duration },
  ): Promise<Value | undefined>;
  waitFor(
    signal: Signal<unknown>,
    options: Cancellable & { timeout?: Duration } = {},
  ): Promise<unknown> {
    const name = nameOf(signal, "signal");
    this.#checkOptions("ctx.waitFor", options, WAIT_OPTIONS);
    const [execution, where] = [this.#execution, `the input of signal ${name}`];
    const inherited = execution.lostWaits?.takeOver(name);
    if (inherited) return inherited;
    const command: Operation = {
      ...wireOptions({ timeout: options.timeout }),
      type: "wait",
      name,
      schema: execution.schemas.numberOf(signal.schema, where),
    };
    const wait = execution.operation(command, options.signal);
    this.#noteWait(name, wait.id);
    const hasTimeout = options.timeout !== undefined;
    const result = mapped(wait.promise, (given) => {
      if (given === TIMED_OUT) return undefined;
      noteTaken();
      const value = execution.schemas.received(signal.schema, given, where);
      return value === undefined && hasTimeout && execution.patched(SIGNAL_PATCH) ? null : value;
    });
    execution.unawaitedSignals ??= new UnawaitedSignals();
    const noteTaken = execution.unawaitedSignals.watch(result, wait, name);
    wait.result = result;
    execution.lostWaits?.add(name, wait, result);
    return result;
  }

  /** Warns of a wait behind one of an earlier turn, which has usually lost a `Promise.race`. */
  #noteWait(name: string, id: number | undefined): void {
    if (id === undefined) return;
    const { turn, scopes } = this.#execution;
    const scope = scopes.current;
    this.#waits ??= new Map();
    const earlier = this.#waits.get(name);
    this.#waits.set(name, { id, turn: turn.event, scope });
    // Handlers and the items of a map wait side by side on purpose.
    if (earlier?.scope !== scope || scope.parent) return;
    if (earlier.turn === turn.event || !this.#execution.isPending(earlier.id)) return;
    const text = () =>
      `an earlier waitFor of signal ${name} is still pending, and takes the next value; if it has` +
      " lost a Promise.race, that value is lost: use ctx.race or the option timeout";
    this.#execution.warn("second-wait", text, name);
  }

  /**
   * Like `Promise.race`, but it cancels the losers, so that a wait that has lost takes no signal.
   *
   * The losers are the pending operations that `begin` and its helpers have called.
   */
  race<Racers extends readonly unknown[]>(begin: () => Racers): Promise<Awaited<Racers[number]>> {
    if (typeof begin !== "function") {
      throw new TypeError("race needs a function, as in ctx.race(() => [ctx.sleep(time), ...])");
    }
    return this.#execution.scopes.race(begin) as Promise<Awaited<Racers[number]>>;
  }

  /**
   * Calls a function for each item, at most `concurrency` (100) at a time, and returns the results in
   * the order of the items.
   *
   * The first error cancels the operations of the other calls. After that or a cancellation, no
   * further item begins.
   */
  map<Item, Result>(
    items: Iterable<Item>,
    code: (item: Item, index: number) => Result | Promise<Result>,
    options: { concurrency?: number } = {},
  ): Promise<Result[]> {
    if (typeof items !== "object" || !items?.[Symbol.iterator] || typeof code !== "function") {
      throw new TypeError(
        "map needs a list and a function, as in ctx.map(users, (user) => ctx.step(mail, user))",
      );
    }
    checkOptions("ctx.map", options, ["concurrency"]);
    const { concurrency = CONCURRENCY } = options;
    if (!(Number.isInteger(concurrency) || concurrency === Infinity) || concurrency < 1) {
      throw new TypeError(`concurrency must be a whole number of at least 1, not ${concurrency}`);
    }
    return this.#execution.scopes.map([...items], code, concurrency);
  }

  /** Waits until a predicate of the run's state holds. Returns `false` if the timeout passes first. */
  condition(
    predicate: () => boolean,
    options: Cancellable & { timeout?: Duration } = {},
  ): Promise<boolean> {
    if (typeof predicate !== "function") {
      throw new TypeError("condition needs a function, as in ctx.condition(() => isPaid)");
    }
    this.#checkOptions("ctx.condition", options, WAIT_OPTIONS);
    const { timeout, signal } = options;
    const execution = this.#execution;
    const timerOf = () =>
      timeout === undefined
        ? undefined
        : execution.operation({
            type: "sleep",
            name: "condition",
            duration: durationOf(timeout, "timeout"),
          });
    return execution.condition(predicate, signal, timerOf) as Promise<boolean>;
  }

  /** Calls a handler for each value of a signal. The handler may be async and use `ctx`. */
  onSignal<Value>(signal: Signal<Value>, handle: (value: Value) => unknown): void {
    const message = { name: nameOf(signal, "signal"), schema: signal.schema };
    this.#execution.lostWaits?.beforeHandler(message.name);
    this.#execution.handlers.onSignal(message, handle as (value: unknown) => unknown);
  }

  /** Like the next form, for a query that has only a name. */
  onQuery<QueryInput = Untyped>(name: string, handle: (input: QueryInput) => unknown): void;
  /** Answers a query. Register the handler before the first `await`. It must not change anything. */
  onQuery<QueryInput, Output>(
    query: Query<QueryInput, Output>,
    handle: (input: QueryInput) => NoInfer<Output>,
  ): void;
  onQuery(query: string | Query<never, unknown>, handle: (input: unknown) => unknown): void {
    const message = messageOf(query, "query");
    if (message.isPlain && typeof handle !== "function") {
      throw new TypeError("onQuery needs a function");
    }
    this.#execution.handlers.onQuery(message, handle);
  }

  /** Like the next form, for an update that has only a name. Its validator may return a reason. */
  onUpdate<UpdateInput = Untyped, Output = unknown>(
    name: string,
    handlers: NamedUpdateHandlers<UpdateInput, Output>,
  ): void;
  /** Handles an update. The handler may be async and use `ctx`. */
  onUpdate<UpdateInput, Output>(
    update: Update<UpdateInput, Output>,
    handlers: NoInfer<UpdateHandlers<UpdateInput, Output>>,
  ): void;
  onUpdate(
    update: string | Update<never, unknown>,
    handlers: UpdateHandlers<unknown, unknown>,
  ): void {
    const { validate, handle } = handlers;
    const message = messageOf(update, "update");
    if (typeof handle !== "function") throw new TypeError("onUpdate needs { handle }");
    this.#checkOptions("ctx.onUpdate", handlers, ["validate", "handle"]);
    this.#execution.handlers.onUpdate(
      message,
      handle.bind(handlers),
      validate?.bind?.(handlers) ?? validate,
    );
  }

  /** Leaves further updates to the next run, before `continueAsNew`. */
  deferUpdates(): void {
    this.#execution.command({ type: "defer_updates" });
  }

  /** Runs `start` as a step that hands out a token, and waits until a client completes the token. */
  awaitCompletion<Output = unknown>(
    name: string,
    start: (completion: Completion, s: StepContext) => unknown,
    { signal, ...options }: CompletionOptions = {},
  ): Promise<Output> {
    const command: Operation = {
      ...wireStepOptions(options, ["timeout", "heartbeat", "retry"]),
      type: "completion",
      name: textOf(name, "a name"),
    };
    const code: StepCode = async (completion, s) => {
      await start(completion as Completion, s);
      return null;
    };
    return this.#execution.operation(command, signal, code).promise as Promise<Output>;
  }

  /**
   * Starts a workflow as a separate run. Await the child for its result.
   *
   * @example
   * ```ts
   * const payment = await ctx.child(checkout, `${ctx.id}-checkout`, 990);
   * ```
   */
  child<ChildInput, Output>(
    workflow: WorkflowRef<ChildInput, Output>,
    id: string,
    ...[given, all = {}]: Arguments<NoInfer<ChildInput>, ChildOptions>
  ): Child<Output> {
    this.#checkOptions("ctx.child", all);
    return startChild(this.#execution, workflow, id, given, all);
  }

  /** Returns the calls that reach the newest run of another ID. */
  external(id: string): ExternalRun {
    return externalRun(this.#execution, id);
  }

  /**
   * Lets a function finish even if the run is cancelled meanwhile. With `stopOnCancel: true`, the next
   * operation then throws `CancelledError`. Otherwise this call does, in place of its result.
   */
  shield<Output>(code: () => Promise<Output>): Promise<Output> {
    return this.#execution.scopes.shield(code);
  }

  /** Ends this run and begins the next with an empty journal. The workflow must return the result. */
  continueAsNew(...[given, options = {}]: Arguments<Input, { version?: string }>): never {
    const execution = this.#execution;
    const { schema, version } = execution.workflow;
    const known = (options.version ?? version) === version ? schema : undefined;
    const input = execution.schemas.sent(known, given, "the input of the next run");
    execution.schemas.checkContinued(known, input);
    const command: Command = {
      ...wireOptions(options),
      type: "continue",
      input: inputOf(execution, input, "the next run"),
    };
    if (execution.mayAct()) {
      const refusal = execution.scopes.refusal();
      if (refusal) throw refusal;
      if (execution.continuation) execution.continuation.repeat(command);
      else execution.continuation = new Continuation(execution, command);
    }
    return command as never;
  }

  /** Returns the time, and the same time on replay. */
  now(): Date {
    return new Date(Math.floor(this.#execution.now() / 1000));
  }

  /** Returns a number in [0, 1), and the same number on replay. */
  random(): number {
    return this.#execution.draw("random", () => Math.floor(Math.random() * 2 ** 53) / 2 ** 53);
  }

  /** Returns a UUID of version 4, and the same one on replay. */
  uuid(): string {
    return this.#execution.draw("uuid", randomUUID);
  }

  /**
   * Returns `false` for a run that passed this place before the patch existed, and else `true`.
   *
   * @example
   * ```ts
   * if (ctx.patched("card-fee")) await ctx.step(charge, 30);
   * ```
   */
  patched(id: string): boolean {
    return this.#execution.patched(textOf(id, "an ID"));
  }

  /** Takes the place of `patched` once no open run needs the old branch. */
  patchRetired(id: string): void {
    this.#execution.patched(textOf(id, "an ID"), true);
  }

  /** Sets search attributes. `null` removes one. */
  setSearch(attributes: Record<string, Search[string] | null>): void {
    const changes = searchOf(attributes) as Record<string, Json>;
    if (!this.#execution.mayAct()) return;
    this.#execution.record({ type: "search", attributes: changes });
    this.#execution.search.change(changes);
  }

  /** Returns a search attribute of the run, or `undefined`. A replay reads the same value. */
  getSearch(name: string): Search[string] | undefined {
    return this.#execution.search.get(textOf(name, "a name"));
  }

  /** Sets the text that `describe()` and the web UI show for the run. */
  setStatus(text: string): void {
    this.#execution.command({ type: "status", text: textOf(text, "a status") });
  }

  /** Writes an item to a stream of the run. A replay does not repeat it. */
  write<Item>(stream: Stream<Item>, item: NoInfer<Item>): void {
    const value = encodeCall(this.#execution, item, "item");
    this.#execution.command({ type: "write", stream: nameOf(stream, "stream"), value });
  }
}
