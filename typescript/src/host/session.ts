/** The program's side of the host protocol: it opens the host, and handles its messages in order. */

import type { AsyncResource } from "node:async_hooks";
import { deferred } from "../deferred.js";
import { type AnyWorkflow, nameOf } from "../definitions.js";
import { collected, hosts, print, printAlone, printOnce } from "../diagnostics.js";
import { registeredNames } from "../error-classes.js";
import { ConfigError, EngineStopped } from "../errors.js";
import { errorOfApi } from "../failures.js";
import { LOSSY_VALUE, refuseLoss } from "../losses.js";
import { wireOptions } from "../options.js";
import { type ContextPropagator, inContext, type Propagating } from "../propagator.js";
import { storable } from "../schema.js";
import { ServedSteps } from "../steps/served.js";
import { callStep } from "../steps/threads/pool.js";
import { now, setImmediate } from "../timers.js";
import { inTrace } from "../tracing.js";
import { decode, encode, type Json } from "../values.js";
import { capture, contextOf, hasValues } from "../workflow/async-context.js";
import { Context } from "../workflow/context.js";
import { type Answer, answerOf, Execution, type StepCode } from "../workflow/execution.js";
import { Answers, allowsMore, omitResult } from "./answers.js";
import { Attempts } from "./attempts.js";
import { Calls } from "./calls.js";
import { HostProcess } from "./process.js";
import { programPaths } from "./program.js";
import {
  type AttemptMessage,
  type Check,
  type DefinitionDiagnostic,
  type HelloMessage,
  HOST_FEATURES,
  type Incoming,
  PROTOCOL,
  type Replayed,
  type Turn,
} from "./protocol.js";

/** How the program finds the host. */
export interface HostOptions {
  /** The path of `fusee`, or a list such as `["uv", "run", "fusee"]`. The default is the variable `FUSEE_COMMAND`, then the bundle of the platform package, then `fusee` on the `PATH`. */
  command?: string | readonly string[];
}

/** The turn of a step's result, which the program takes before the host has that result. */
interface EarlyTurn {
  type: "early";
  turn: Turn;
  value: Json;
  /** The run's newest turn when the attempt came. Any later one withdraws the host's offer. */
  after: Turn | undefined;
  finish(): void;
}

/** The test that a simulation runs. */
export interface Tester {
  readonly served: ServedSteps;
  stubOf(attempt: AttemptMessage): StepCode | undefined;
  /** Sees the answer to each turn that is no replay. */
  note(answer: Answer): void;
  /** Resolves when the test only waits for its calls. */
  rest(): Promise<void>;
}

/** The features that every session uses. */
const FEATURES = [
  "at_most_once",
  "batches",
  "diagnostics",
  "input_checks",
  "kept_values",
  "outcomes",
  "own_search",
  "run_calls",
  "serve",
  "simulation",
];

const UNINHERITED_CONTEXT = {
  code: "uninherited-async-context",
  text:
    "the engine opens in an async context that has values, which its workflows and steps do not see;" +
    " pass inheritAsyncContext: true if they need those values, and otherwise false",
};

const keyOf = (name: string, version: string): string => JSON.stringify([name, version]);

export class Session {
  readonly earlyErrors = registeredNames();
  readonly calls = new Calls((message) => this.host.send(message), this);
  readonly served = new ServedSteps((message) => this.calls.ask(message));
  readonly host: HostProcess;
  /** Resolves when the engine is open, or when a replay has its report. */
  readonly ready = deferred<Replayed | undefined>();
  /** Resolves when the host has closed, and rejects if it has ended in another way. */
  readonly stopped = deferred<void>();
  tester: Tester | undefined;
  /** The async context in which runs begin, unless that is an empty one. */
  readonly inherited: AsyncResource | undefined;
  readonly propagator: ContextPropagator | undefined;

  /** The diagnostics about this opening. */
  readonly #found: DefinitionDiagnostic[];
  readonly #open: { features?: string[] };
  readonly #workflows = new Map<string, AnyWorkflow>();
  readonly #executions = new Map<number, Execution>();
  readonly #attempts: Attempts;
  readonly #answers: Answers;
  readonly #inbox: (Incoming | EarlyTurn)[] = [];
  /** The messages that come before those of the inbox, with the next one last. */
  #taken: (Incoming | EarlyTurn)[] = [];
  #openTurn: Promise<void> | undefined;
  #fatal: Error | undefined;
  #hasEnded = false;
  /** The setting `diagnostics`. Until the host has opened, it lacks the file and the variables. */
  #actions: Record<string, string>;

  /** Starts a host. `open` has the fields of that message, except for the workflows. */
  constructor(
    {
      command,
      threads,
      inheritAsyncContext,
      contextPropagator,
    }: HostOptions & Propagating & { threads?: number; inheritAsyncContext?: boolean },
    workflows: readonly AnyWorkflow[] | undefined,
    open: object,
  ) {
    const declared = workflows?.map((one) => {
      const name = nameOf(one, "workflow");
      const key = keyOf(name, one.version);
      if (typeof one.code !== "function") throw new ConfigError(`the workflow ${name} has no code`);
      if (this.#workflows.has(key)) {
        throw new ConfigError(`two workflows have the name ${name} and the version ${one.version}`);
      }
      this.#workflows.set(key, one);
      const { retention, queue } = one.options;
      return wireOptions({ name, version: one.version, retention, queue });
    });
    const checked = workflows?.flatMap((one, index) => (one.schema ? [index] : []));
    // The copy makes options that have no JSON form fail here, before a process is started.
    this.#open = JSON.parse(JSON.stringify({ ...open, workflows: declared, checked }));
    this.#actions = Object(Object(this.#open).settings?.diagnostics);
    this.inherited = inheritAsyncContext ? capture() : undefined;
    this.propagator = contextPropagator;
    const isUndecided = inheritAsyncContext === undefined && !!workflows?.length && hasValues();
    this.#found = isUndecided ? [UNINHERITED_CONTEXT] : [];
    this.#attempts = new Attempts((message) => this.host.send(message), this, threads);
    this.host = new HostProcess(command, (messages) => this.#receive(messages));
    this.#answers = new Answers(this.host, (run) => this.#executions.get(run)?.evict());
    void this.host.ended.then((error) => this.#end(error));
  }

  /** Whether the host is alive and has said hello, and so takes diagnostics. */
  get #isConnected(): boolean {
    return hosts.has(this.#sendDiagnostic);
  }

  readonly #sendDiagnostic = (diagnostic: DefinitionDiagnostic): void =>
    this.host.send({ type: "diagnostic", ...diagnostic });

  workflowOf(name: string, version: string): AnyWorkflow | undefined {
    return this.#workflows.get(keyOf(name, version));
  }

  /** Reports a diagnostic outside a turn. */
  diagnose(code: string, text: string, subject?: string): void {
    if (this.#isConnected) this.host.send({ type: "diagnostic", code, text, subject });
    else this.printAlone(code, text);
  }

  /** Reports a loss outside a turn. With an attempt's token, an error also holds its run. */
  reportLoss(text: string, token?: number): void {
    const action = this.#actions[LOSSY_VALUE];
    if (this.#isConnected) this.host.send({ type: "diagnostic", code: LOSSY_VALUE, text, token });
    else printOnce(LOSSY_VALUE, text, action);
    refuseLoss(text, action);
  }

  /** Prints a diagnostic that the host cannot take, as the setting `diagnostics` says. */
  printAlone(code: string, text: string): void {
    printAlone(code, text, this.#actions[code]);
  }

  close(drain?: string): void {
    this.#attempts.isClosing = true;
    this.host.send({ type: "close", drain });
  }

  #receive(messages: (Incoming | EarlyTurn)[]): void {
    for (const message of messages) this.#inbox.push(message);
    if (!this.#openTurn) this.#handleInbox();
  }

  /** Handles messages until a turn begins. It is not async, because each promise slows a step. */
  #handleInbox(): void {
    this.#openTurn = undefined;
    try {
      while (!this.#openTurn) {
        if (this.#taken.length === 0) {
          this.#answers.flush();
          this.#taken = this.#inbox.splice(0).reverse();
        }
        const message = this.#taken.pop();
        if (!message) return;
        if (message.type === "turn") {
          if (this.#hasEnded) continue;
          this.#openTurn = this.#turn(message).then(() => this.#handleInbox(), this.#giveUp);
          return;
        }
        this.#answers.flush(); // The function of an attempt may take long.
        if (message.type === "early") this.#earlyTurn(message);
        else this.#handle(message);
      }
    } catch (cause) {
      this.#giveUp(cause);
    }
  }

  readonly #giveUp = (cause: unknown): void => {
    this.#openTurn = undefined;
    this.host.kill(new EngineStopped(`the SDK cannot handle a message: ${cause}`, { cause }));
  };

  #handle(message: Exclude<Incoming, Turn>): void {
    switch (message.type) {
      case "hello":
        this.#greet(message);
        break;
      case "opened":
        this.#actions = message.actions ?? {};
        this.ready.resolve(undefined);
        // A recovered step may use the variable that gets the engine, so the code after
        // `await Engine.open()` runs first. The host sends `opened` without waiting for a step.
        setImmediate(() => this.#attempts.release());
        break;
      case "replayed":
        this.ready.resolve(message);
        break;
      case "fatal":
        this.#fatal = errorOfApi(message.error);
        break;
      case "log":
        print(message);
        break;
      case "idle":
        void this.tester?.rest().then(() => this.host.send({ type: "waiting" }));
        break;
      case "evict":
        this.#executions.get(message.run)?.evict();
        this.#executions.delete(message.run);
        break;
      case "attempt":
        if (!this.#hasEnded) this.#attempt(message);
        break;
      case "stop":
      case "closing":
      case "written":
        this.#attempts.receive(message);
        break;
      case "reply":
      case "chunk":
        this.calls.receive(message);
    }
  }

  #greet({ protocol, features, version }: HelloMessage): void {
    if (protocol !== PROTOCOL || !HOST_FEATURES.every((name) => features?.includes(name))) {
      const text = `the host of Fusee ${version} does not fit this SDK; upgrade the host to the SDK's release`;
      this.host.kill(new ConfigError(text));
      return;
    }
    hosts.add(this.#sendDiagnostic);
    this.host.send({
      type: "open",
      protocol: PROTOCOL,
      clock: now(),
      program: programPaths(),
      diagnostics: [...collected.values(), ...this.#found],
      ...this.#open,
      features: [...FEATURES, ...(this.#open.features ?? [])],
    });
  }

  #attempt(message: AttemptMessage): void {
    const { run, id } = message;
    const execution = this.#executions.get(run);
    const after = execution?.turn;
    const own = execution?.codeOf(id);
    if (execution) message.workflow = execution.workflow.name;
    if (message.kept) message.input = own?.input ?? null;
    const stub = this.tester?.stubOf(message);
    let code = own;
    if (own && stub) code = (input, s) => own(input, s, stub);
    else if (stub) code = (input, s) => inContext(this.propagator, s, () => stub(input, s));
    else if (message.pool) code = this.#servedCode(message.pool, message.name);
    void this.#attempts.run(message, code, execution, (value, now, finish) => {
      const turn: Turn = { type: "turn", run, now, event: { type: "result", id, value } };
      this.#receive([{ type: "early", turn, value, after, finish }]);
    });
  }

  /** Each attempt gets an async context of its own, as a run does. */
  #servedCode(pool: string, name: string): StepCode | undefined {
    const step = (this.tester ?? this).served.find(pool, name);
    if (!step) return undefined;
    const code: StepCode = (input, s) =>
      contextOf({}, this.inherited).runInAsyncScope(() =>
        inTrace(s.trace, () =>
          // The query of an ORM begins only in `then`, which must see this context too.
          Promise.resolve(inContext(this.propagator, s, () => callStep(step, input, s))),
        ),
      );
    code.schema = step.schema;
    return code;
  }

  #earlyTurn({ turn, value, after, finish }: EarlyTurn): void {
    const execution = this.#executions.get(turn.run);
    if (!execution || execution.turn !== after || this.#hasEnded) {
      this.host.sendNow(finish);
      return;
    }
    this.#openTurn = Promise.resolve(execution.takeTurn(turn)).then((answer) => {
      omitResult(answer, value);
      this.host.sendNow(() => {
        this.#answers.add({ run: turn.run, early: true, ...answer });
        this.#answers.send();
        finish();
      });
      this.#handleInbox();
    }, this.#giveUp);
  }

  async #turn(turn: Turn): Promise<void> {
    const { run, event } = turn;
    if (event.type === "begin") {
      const workflow = this.workflowOf(event.workflow, event.version) as AnyWorkflow;
      const stray = (site: string) => this.host.send({ type: "stray", run, site });
      const execution = new Execution(workflow, event, this, stray, (own) => new Context(own));
      this.#executions.set(run, execution);
    }
    const execution = this.#executions.get(run);
    let answer =
      event.type === "check" && run === 0
        ? this.#checkStart(event)
        : ((await execution?.takeTurn(turn)) ?? { commands: [] });
    for (const result of turn.next ?? []) {
      if (!execution?.isPending(result.id) || !allowsMore(answer)) break;
      if (!turn.replaying) this.tester?.note(answer);
      this.#answers.add({ run, more: true, ...answer });
      answer = await execution.takeTurn({ ...turn, event: result });
    }
    if (!turn.replaying) this.tester?.note(answer);
    this.#answers.add({ run, ...answer });
  }

  #checkStart({ schema, value }: Check): Answer {
    return answerOf(() => {
      const workflow = [...this.#workflows.values()][schema];
      const input = storable(workflow?.schema, decode(value), "input");
      return input === undefined ? undefined : encode(input, "input");
    });
  }

  async #end(exitError: Error | undefined): Promise<void> {
    this.#hasEnded = true;
    hosts.delete(this.#sendDiagnostic);
    while (this.#openTurn) await this.#openTurn;
    const fatal = this.#fatal;
    const error = fatal
      ? new EngineStopped(`the host has stopped: ${fatal}`, { cause: fatal })
      : exitError;
    const reason = error ?? new EngineStopped("the engine is closed");
    for (const execution of this.#executions.values()) execution.evict();
    this.#executions.clear();
    this.#attempts.fail(reason);
    this.calls.fail(reason);
    this.ready.reject(fatal ?? reason);
    if (error) this.stopped.reject(error);
    else this.stopped.resolve();
  }
}
