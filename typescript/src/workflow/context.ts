/** `ctx`: everything that workflow code may wait for, and everything that it may ask of the world. */

import { randomUUID } from "node:crypto";
import { format } from "node:util";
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
import { CancelledError } from "../errors.js";
import {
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
import { check, checkReceived } from "../schema.js";
import type { StepContext } from "../steps/attempt.js";
import { encode, type Json } from "../values.js";
import { type Execution, type StepCode, TIMED_OUT } from "./execution.js";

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

/** Another run, as workflow code sees it. */
export interface ExternalRun {
  readonly id: string;
  signal<Value>(signal: Signal<Value>, ...rest: Arguments<NoInfer<Value>, never>): Promise<void>;
  cancel(reason?: string): Promise<void>;
}

/** The result of a child, together with the calls that reach it. */
export interface Child<Output> extends Promise<Output>, Omit<ExternalRun, "cancel"> {
  /** Resolves when the child's start is durable. */
  started(): Promise<void>;
  /** Cancels the child. Its promise rejects with `CancelledError`. */
  cancel(reason?: string): void;
}

export interface UpdateHandlers<Input, Output> {
  /** Throws to reject the update, which then leaves no trace. It must not change anything. */
  validate?: (input: Input) => void;
  handle: (input: Input) => Output | Promise<Output>;
}

type Log = Record<"debug" | "info" | "warn" | "error", (...parts: unknown[]) => void>;

/** Returns the JSON of an input. A call without one records none. */
function inputOf(value: unknown, name: string): Json | undefined {
  return value === undefined ? undefined : encode(value, `the input of ${name}`);
}

function textOf(value: unknown, what: string): string {
  if (typeof value === "string") return value.toWellFormed();
  throw new TypeError(`${what} must be a string, not ${value}`);
}

/** Like `then`. As for an operation, a rejection that nobody awaits does not end the process. */
function mapped<T>(promise: Promise<unknown>, map: (value: unknown) => T): Promise<T> {
  const result = promise.then(map);
  result.catch(nothing);
  return result;
}

function nothing(): void {}

/** The patch that marks where a call has been refused for its options. */
const OPTIONS_PATCH = "fusee-options";
const WAIT_OPTIONS = ["timeout", "signal"];

/** The workflows for which the log has warned of a second wait. Some have one on purpose. */
const warned = new WeakSet<object>();

/** The first argument of a workflow. `Input` is the workflow's input, for `continueAsNew`. */
export class Context<Input = never> {
  readonly #execution: Execution;
  /** By the name of a signal, the newest wait for it and the event of its turn. */
  #waits: Map<string, { id: number | undefined; turn: object }> | undefined;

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

  /** Like `console`, but a replay does not repeat its lines. */
  get log(): Log {
    const at =
      (level: string) =>
      (...parts: unknown[]) =>
        this.#execution.command({ type: "log", level, text: format(...parts).toWellFormed() });
    return { debug: at("debug"), info: at("info"), warn: at("warning"), error: at("error") };
  }

  /** Throws for a mistake in options, unless the run has passed this call under an SDK that ignored it. */
  #checkOptions(call: string, options: unknown, known?: readonly string[]): void {
    const mistake = mistakeIn(call, options, known);
    if (mistake && this.#execution.patched(OPTIONS_PATCH)) throw mistake;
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
      const command = { ...wireStepOptions(options), type: "step", name: textOf(step, "a name") };
      return this.#execution.operation(command, signal, (_, s) => given(s)).promise;
    }
    const name = nameOf(step, "step");
    const input = inputOf(given, name);
    const command = {
      ...wireStepOptions({ ...step.options, ...options }),
      type: "step",
      name,
      input,
    };
    const code: StepCode = (value, s) =>
      step.code?.(check(step.schema, value, "input") as never, s);
    return this.#execution.operation(command, signal, code).promise;
  }

  /** Waits for a duration, or until a time. The timer survives a restart. */
  sleep(time: Duration | Date, options?: Cancellable): Promise<void>;
  /** Like that, with a name for the journal. */
  sleep(name: string, time: Duration | Date, options?: Cancellable): Promise<void>;
  sleep(...given: unknown[]): Promise<void> {
    const hasName =
      given[1] !== undefined && (typeof given[1] !== "object" || given[1] instanceof Date);
    const [name, time, options] = hasName ? given : [undefined, ...given];
    if (time instanceof Date) encode(time, "the time of a sleep");
    const end =
      time instanceof Date
        ? { until: time.getTime() * 1000 }
        : { duration: durationOf(time, "the time of a sleep") };
    const command = { type: "sleep", name: hasName ? textOf(name, "a name") : undefined, ...end };
    return mapped(
      this.#execution.operation(command, (options as Cancellable)?.signal).promise,
      nothing,
    );
  }

  /** Returns the next value of a signal, or `undefined` if the timeout passes first. */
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
    const command = {
      ...wireOptions({ timeout: options.timeout }),
      type: "wait",
      name,
      schema: execution.numberOf(signal.schema, where),
    };
    const wait = execution.operation(command, options.signal);
    this.#noteWait(name, wait.id);
    return mapped(wait.promise, (value) =>
      value === TIMED_OUT ? undefined : execution.received(signal.schema, value, where),
    );
  }

  /** Warns of a wait behind one of an earlier turn, which has usually lost a `Promise.race`. */
  #noteWait(name: string, id: number | undefined): void {
    const { turn, workflow } = this.#execution;
    this.#waits ??= new Map();
    const earlier = this.#waits.get(name);
    this.#waits.set(name, { id, turn: turn.event });
    if (!earlier || earlier.turn === turn.event || !this.#execution.isPending(earlier.id)) return;
    if (turn.replaying || warned.has(workflow)) return;
    warned.add(workflow);
    this.log.warn(
      `an earlier waitFor of signal ${name} is still pending, and takes the next value; if it has` +
        " lost a Promise.race, that value is lost: use ctx.race or the option timeout",
    );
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
    return this.#execution.race(begin) as Promise<Awaited<Racers[number]>>;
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
    if (!execution.mayAct()) return new Promise(nothing);
    signal?.throwIfAborted();
    if (execution.readOnly(predicate)) return Promise.resolve(true);
    const timer =
      timeout === undefined
        ? undefined
        : execution.operation({
            type: "sleep",
            name: "condition",
            duration: durationOf(timeout, "timeout"),
          });
    return execution.condition(predicate, signal, timer) as Promise<boolean>;
  }

  /** Calls a handler for each value of a signal. The handler may be async and use `ctx`. */
  onSignal<Value>(signal: Signal<Value>, handle: (value: Value) => unknown): void {
    const name = nameOf(signal, "signal");
    const [execution, where] = [this.#execution, `the input of signal ${name}`];
    const { schema } = signal;
    execution.command({ type: "on_signal", name, schema: execution.numberOf(schema, where) });
    execution.handlers.signal.set(name, (value) =>
      handle(execution.received(schema, value, where) as Value),
    );
  }

  /** Answers a query. Register the handler before the first `await`. It must not change anything. */
  onQuery<QueryInput, Output>(
    query: Query<QueryInput, Output>,
    handle: (input: QueryInput) => NoInfer<Output>,
  ): void {
    const name = nameOf(query, "query");
    this.#execution.command({ type: "on_query", name });
    this.#execution.handlers.query.set(name, (value) =>
      handle(checkReceived(query.schema, value, `the input of query ${name}`) as QueryInput),
    );
  }

  /** Handles an update. The handler may be async and use `ctx`. */
  onUpdate<UpdateInput, Output>(
    update: Update<UpdateInput, Output>,
    handlers: NoInfer<UpdateHandlers<UpdateInput, Output>>,
  ): void {
    const { validate, handle } = handlers;
    const name = nameOf(update, "update");
    if (typeof handle !== "function") throw new TypeError("onUpdate needs { handle }");
    this.#checkOptions("ctx.onUpdate", handlers, ["validate", "handle"]);
    const [execution, where] = [this.#execution, `the input of update ${name}`];
    const { schema } = update;
    execution.command({ type: "on_update", name, validates: !!(validate || schema) });
    execution.handlers.update.set(name, (value) =>
      handle(execution.received(schema, value, where) as UpdateInput),
    );
    execution.handlers.validate.set(name, (value) => {
      const input = checkReceived(schema, value, where) as UpdateInput;
      return validate?.(input);
    });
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
    const command = {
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

  /** Starts a workflow as a separate run. Await the child for its result. */
  child<ChildInput, Output>(
    workflow: WorkflowRef<ChildInput, Output>,
    id: string,
    ...[given, all = {}]: Arguments<NoInfer<ChildInput>, ChildOptions>
  ): Child<Output> {
    this.#checkOptions("ctx.child", all);
    const { signal, ...options } = all;
    const name = nameOf(workflow, "workflow");
    const { schema, version } = workflow;
    if ((options.version ?? version) === version) {
      this.#execution.checkSent(schema, given, `the input of ${name}`);
    }
    const wait = this.#execution.operation(
      {
        type: "child",
        workflow: name,
        version,
        workflow_id: textOf(id, "an ID"),
        input: inputOf(given, name),
        options: wireOptions(options),
      },
      signal,
    );
    const child = { child: wait.id };
    return Object.assign(wait.promise as Promise<Output>, {
      id,
      started: () => this.#perform({ type: "child_started", ...child }),
      signal: this.#signalTo(child),
      cancel: (reason?: string) => {
        const error = new CancelledError(reason ?? "the child was cancelled");
        wait.cancel(error, reason === undefined ? undefined : error.message);
      },
    });
  }

  /** Returns the calls that reach the newest run of another ID. */
  external(id: string): ExternalRun {
    const target = { workflow_id: textOf(id, "an ID") };
    return {
      id,
      signal: this.#signalTo(target),
      cancel: (reason) =>
        this.#perform({ type: "cancel_run", ...target, ...wireOptions({ reason }) }),
    };
  }

  #signalTo(target: object): ExternalRun["signal"] {
    return (signal, ...rest) => {
      const name = nameOf(signal, "signal");
      this.#execution.checkSent(signal.schema, rest[0], `the input of signal ${name}`);
      const value = rest.length === 0 ? null : encode(rest[0], `the input of signal ${name}`);
      return this.#perform({ type: "send", name, value, ...target });
    };
  }

  #perform(command: { type: string; [field: string]: unknown }): Promise<void> {
    return mapped(this.#execution.operation(command).promise, nothing);
  }

  /** Lets a function finish even if the run is cancelled meanwhile, and only then throws `CancelledError`. */
  shield<Output>(code: () => Promise<Output>): Promise<Output> {
    return this.#execution.shield(code);
  }

  /** Ends this run and begins the next with an empty journal. The workflow must return the result. */
  continueAsNew(...[input, options = {}]: Arguments<Input, { version?: string }>): never {
    const { schema, version } = this.#execution.workflow;
    if ((options.version ?? version) === version) {
      this.#execution.checkSent(schema, input, "the input of the next run");
    }
    const command = {
      ...wireOptions(options),
      type: "continue",
      input: inputOf(input, "the next run"),
    };
    if (this.#execution.mayAct()) this.#execution.continuation = command;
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

  /** Returns `false` for a run that passed this place before the patch existed, and else `true`. */
  patched(id: string): boolean {
    return this.#execution.patched(textOf(id, "an ID"));
  }

  /** Takes the place of `patched` once no open run needs the old branch. */
  patchRetired(id: string): void {
    this.#execution.patched(textOf(id, "an ID"), true);
  }

  /** Sets search attributes. `null` removes one. */
  setSearch(attributes: Record<string, Search[string] | null>): void {
    this.#execution.command({ type: "search", attributes: searchOf(attributes) });
  }

  /** Sets the text that `describe()` and the web UI show for the run. */
  setStatus(text: string): void {
    this.#execution.command({ type: "status", text: textOf(text, "a status") });
  }

  /** Writes an item to a stream of the run. A replay does not repeat it. */
  write<Item>(stream: Stream<Item>, item: NoInfer<Item>): void {
    const value = encode(item, "item");
    this.#execution.command({ type: "write", stream: nameOf(stream, "stream"), value });
  }
}
