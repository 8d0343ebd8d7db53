/** The calls that start, find and complete runs. An engine has them too. */

import {
  type Arguments,
  nameOf,
  remoteWorkflow,
  type Signal,
  type Update,
  type WorkflowRef,
} from "../definitions.js";
import {
  checkOptions,
  type Duration,
  type RunOptions,
  type Search,
  searchOf,
  wireOptions,
} from "../options.js";
import {
  type ContextPropagator,
  checkPropagator,
  injected,
  type Propagating,
} from "../propagator.js";
import { decode, encode, forOtherLanguage, type Json } from "../values.js";
import { Api, path } from "./api.js";
import type { RunSummary } from "./reports.js";
import { Limits, Queues, Schedules, startOf } from "./resources.js";
import { messageOf, Run } from "./run.js";
import { type HttpOptions, HttpTransport, type Transport } from "./transport.js";

export interface StartOptions extends RunOptions {
  /** A start with the ID and the `requestId` of an earlier start returns the earlier run. */
  requestId?: string;
  timeoutGrace?: Duration;
  /** The run's steps and children get these. */
  headers?: Record<string, string>;
  /** With `false`, a server stores the start even while no worker is connected. */
  waitForWorker?: boolean;
}

/** The run that a start has created or found. */
export type StartedRun<Output> = Run<Output> & {
  /** False if the start has returned a run that existed. */
  readonly started: boolean;
  /** True if that run has another input than this start. */
  readonly inputDiffers: boolean;
};

interface StartAnswer {
  ordinal: number;
  started: boolean;
  input_differs: boolean;
  result?: Json;
}

/** Returns the options of a start with a message, which goes to the open run by default. */
function joining(options: StartOptions | undefined): StartOptions {
  checkOptions("start", options);
  return { ...options, onConflict: options?.onConflict ?? "use_existing" };
}

/** Narrows a query to the runs whose search attributes have these values. */
type Matching = { match?: Search };

function selectionOf(query: string, options: Matching | undefined) {
  checkOptions("a search", options, ["match"]);
  const match = options?.match;
  for (const [name, value] of Object.entries(match ?? {})) {
    // Without that condition, the search would find the runs of all values.
    if (value === undefined) throw new TypeError(`match.${name} is undefined; give it a value`);
  }
  return { query, match: match && JSON.stringify(searchOf(match)) };
}

/**
 * Starts, finds and completes runs.
 *
 * @example
 * ```ts
 * const client = Client.connect({ url: "http://127.0.0.1:7118", token: process.env.API_TOKEN });
 * const run = await client.start(checkout, "order-1", 990, { requestId: "click-1" });
 * console.log(await run.result({ signal: AbortSignal.timeout(5000) }));
 * ```
 */
export class Client {
  readonly schedules: Schedules;
  readonly queues: Queues;
  readonly limits: Limits;
  readonly #api: Api;
  readonly #propagator: ContextPropagator | undefined;

  protected constructor(transport: Transport, propagator?: ContextPropagator) {
    this.#propagator = propagator;
    this.#api = new Api(transport);
    this.schedules = new Schedules(this.#api, "/schedules");
    this.queues = new Queues(this.#api, "/queues");
    this.limits = new Limits(this.#api, "/limits");
  }

  /** Returns a client of an engine's HTTP API. It starts no host, and has nothing to close. */
  static connect(options: HttpOptions & Propagating = {}): Client {
    checkOptions("Client.connect", options, ["url", "token", "retrySeconds", "contextPropagator"]);
    checkPropagator(options);
    return new Client(new HttpTransport(options), options.contextPropagator);
  }

  /** Starts a run, and returns once the start is durable. A plain name starts the newest version, without types. */
  async start<Input, Output>(
    workflow: WorkflowRef<Input, Output> | string,
    id: string,
    ...[input, options]: Arguments<NoInfer<Input>, StartOptions>
  ): Promise<StartedRun<Output>> {
    checkOptions("start", options);
    return (await this.#start(workflow, id, input, options)).run;
  }

  /** Starts a run, and waits for its result. */
  async run<Input, Output>(
    workflow: WorkflowRef<Input, Output> | string,
    id: string,
    ...rest: Arguments<NoInfer<Input>, StartOptions>
  ): Promise<Output> {
    return (await this.start(workflow, id, ...rest)).result();
  }

  /** Sends a signal to the open run of an ID, and starts a run with it if there is none. */
  async signalWithStart<Input, Output, Value>(
    workflow: WorkflowRef<Input, Output> | string,
    id: string,
    input: NoInfer<Input>,
    signal: Signal<Value>,
    ...rest: Arguments<NoInfer<Value>, StartOptions>
  ): Promise<StartedRun<Output>> {
    const message = {
      signal: { name: nameOf(signal, "signal"), value: messageOf(signal, rest, this.#api) },
    };
    return (await this.#start(workflow, id, input, joining(rest[1]), message)).run;
  }

  /** Like `signalWithStart` for an update, whose result it waits for at least a minute. */
  async updateWithStart<Input, Output, Value, Result>(
    workflow: WorkflowRef<Input, Output> | string,
    id: string,
    input: NoInfer<Input>,
    update: Update<Value, Result>,
    ...rest: Arguments<NoInfer<Value>, StartOptions>
  ): Promise<{ run: StartedRun<Output>; result: Result }> {
    const message = {
      update: { name: nameOf(update, "update"), value: messageOf(update, [rest[0]], this.#api) },
    };
    const { run, result } = await this.#start(workflow, id, input, joining(rest[1]), message);
    return { run, result: decode(result) as Result };
  }

  async #start<Output>(
    named: WorkflowRef<never, Output> | string,
    id: string,
    input: unknown,
    { requestId, waitForWorker, ...options }: StartOptions = {},
    message: object = {},
  ) {
    const workflow = typeof named === "string" ? remoteWorkflow<never, Output>(named) : named;
    const start = startOf(workflow, input, this.#api);
    if (typeof id !== "string") {
      throw new TypeError(
        "a start takes the run's ID, a string, after the workflow and before the input",
      );
    }
    if (this.#propagator) options.headers = injected(this.#propagator, options.headers);
    const fields = { ...wireOptions(options), ...message } as Record<string, Json>;
    const given = workflow.hasNamedArguments ? (forOtherLanguage(fields) as object) : fields;
    const answer = await this.#api.call<StartAnswer>("POST", "/runs", {
      query: { wait_for_worker: waitForWorker },
      waits: "update" in message,
      body: { id, version: workflow.version, ...given, ...start },
      key: requestId,
    });
    // A start that a server has only stored has the ordinal 0.
    const run = new Run<Output>(this.#api, id, answer.ordinal || undefined);
    const facts = { started: answer.started, inputDiffers: answer.input_differs };
    return { run: Object.assign(run, facts), result: answer.result };
  }

  /** Returns the handle of an ID's newest run, or of one ordinal. The workflow gives its type. */
  get(id: string, ordinal?: number): Run;
  get<Output>(workflow: WorkflowRef<never, Output>, id: string, ordinal?: number): Run<Output>;
  get(...given: unknown[]): Run {
    const [id, ordinal] = typeof given[0] === "string" ? given : given.slice(1);
    return new Run(this.#api, id as string, ordinal as number | undefined);
  }

  /** Yields the runs that match a query and the exact values of `match`, newest first. */
  async *list(query = "", options?: Matching): AsyncGenerator<RunSummary, void> {
    const selection = selectionOf(query, options);
    let cursor: string | undefined;
    do {
      const page: { runs: RunSummary[]; cursor: string | null } = await this.#api.report(
        "GET",
        "/runs",
        { query: { ...selection, cursor } },
      );
      yield* page.runs;
      cursor = page.cursor ?? undefined;
    } while (cursor !== undefined);
  }

  /** Returns how many runs match a query and the exact values of `match`. */
  async count(query = "", options?: Matching): Promise<number> {
    const call = { query: selectionOf(query, options) };
    return (await this.#api.call<{ total: number }>("GET", "/count", call)).total;
  }

  /** Returns the counts of a query with `GROUP BY`, by the value of that field. */
  async countGroups(query: string, options?: Matching): Promise<Map<string | null, number>> {
    type Answer = { groups: { value: string | null; count: number }[] };
    const call = { query: selectionOf(query, options) };
    const { groups } = await this.#api.call<Answer>("GET", "/count", call);
    return new Map(groups.map(({ value, count }) => [value, count]));
  }

  /** Gives a `ctx.awaitCompletion` its result. */
  async complete(token: string, value: unknown): Promise<void> {
    await this.#api.call("POST", path`/completions/${token}`, {
      body: encode(value, "value", this.#api.transport),
    });
  }

  /** Makes a `ctx.awaitCompletion` throw `CompletionFailed`. */
  async fail(token: string, message: string): Promise<void> {
    await this.#api.call("POST", path`/completions/${token}/fail`, {
      body: { message: message?.toWellFormed?.() ?? message },
    });
  }

  /** Reports that the work of a completion token continues. */
  async heartbeat(token: string, details?: unknown): Promise<void> {
    const body =
      details === undefined ? undefined : encode(details, "details", this.#api.transport);
    await this.#api.call("POST", path`/completions/${token}/heartbeat`, { body });
  }
}
