/** The handle of a run, for callers outside workflow code. */

import {
  type Arguments,
  nameOf,
  type Query,
  type Signal,
  type Stream,
  type Update,
} from "../definitions.js";
import { errorOfApi, type Failure, type FailureInfo } from "../failures.js";
import { checkOptions, wireOptions } from "../options.js";
import { type Schema, storable } from "../schema.js";
import { sleep } from "../timers.js";
import { decode, encode, type Json } from "../values.js";
import { type Api, type Call, path, WAIT } from "./api.js";
import type { JournalEntry, ResetResult, RunInfo, RunStatus, RunTree } from "./reports.js";

/** Ends the caller's wait, as with `AbortSignal.timeout(5000)`. The run is not affected. */
export interface Abortable {
  signal?: AbortSignal;
}

export interface ResetOptions {
  /** The position from which the next run goes on, or a text as for `fusee runs reset --to`. */
  to: number | string;
  newId?: string;
  reapply?: "all" | "signals" | "none";
  version?: string;
  repeatEffects?: boolean;
  dryRun?: boolean;
  reason?: string;
}

interface StreamPlace {
  /** Pass the last offset that you have as `after` to resume. */
  offset: number;
  /** The position of the step that has written, or `null` for workflow code. */
  position: number | null;
  attempt: number;
  ordinal: number;
}

interface Restart {
  type: "restart";
  /** The items of `position` after this offset are void. Without it, all of them are. */
  voidAfter?: number;
  /** After a reset or a retry, the items of workflow code after this offset are void too. */
  codeVoidAfter?: number;
}

/** An item of a stream, or a restart, at which a reader drops the items that it {@link voids}. */
export type StreamEvent<Item> = StreamPlace & ({ type: "item"; value: Item } | Restart);

/** Returns whether a restart takes an item of its stream back. */
export function voids(restart: StreamPlace & Restart, item: StreamPlace): boolean {
  if (item.offset >= restart.offset) return false;
  if (item.position === null) return item.offset > (restart.codeVoidAfter ?? Infinity);
  return item.position === restart.position && item.offset > (restart.voidAfter ?? 0);
}

function restartOf(
  data: StreamPlace & { void_after?: number; code_void_after?: number },
): StreamPlace & Restart {
  const { void_after: voidAfter, code_void_after: codeVoidAfter, ...place } = data;
  return {
    type: "restart",
    ...place,
    ...(voidAfter !== undefined && { voidAfter }),
    ...(codeVoidAfter !== undefined && { codeVoidAfter }),
  };
}

/** What has become of a signal. */
export interface SentSignal {
  /** True if the run has dropped it, because an earlier signal of its ID had another name or value. */
  inputDiffers: boolean;
  /** Why the run leaves it unread for now, if it does. */
  warning: string | null;
}

/** An update that the run has accepted. */
export interface AcceptedUpdate<Output> {
  updateId: string;
  result(options?: Abortable): Promise<Output>;
}

interface ResultAnswer {
  status: RunStatus;
  result: Json;
  error: Failure | null;
  failure?: FailureInfo | null;
}

const RECONNECT_MS = 100;

/** Returns the checked JSON of a message's value. A call without a value sends none. */
export function messageOf(
  { kind, name, schema }: { kind: string; name: string; schema?: Schema<unknown> | undefined },
  given: readonly unknown[],
  api: Api,
): Json | undefined {
  const where = `the input of ${kind} ${name}`;
  const value = storable(schema, given[0], where);
  return given.length === 0 && value === undefined
    ? undefined
    : encode(value, where, api.transport);
}

/** The header stands for `undefined`, whose tag must not reach Python code. */
function inputOf(body: Json | undefined): Call {
  return body === undefined ? { headers: { "fusee-input": "undefined" } } : { body };
}

function signalOf(call: string, options: Abortable | undefined): AbortSignal | undefined {
  checkOptions(call, options, ["signal"]);
  return options?.signal;
}

/** A run, or without `ordinal`, whichever run of the ID is the newest at each call. */
export class Run<Output = unknown> {
  readonly #api: Api;
  readonly #path: string;

  constructor(
    api: Api,
    readonly id: string,
    readonly ordinal?: number,
  ) {
    this.#api = api;
    this.#path = path`/runs/${id}`;
  }

  /** Waits for the end of the run, and returns its result or throws a `WorkflowError`. */
  async result(options?: Abortable): Promise<Output> {
    const call = { query: { run: this.ordinal }, waits: true, signal: signalOf("result", options) };
    for (;;) {
      const answer = await this.#api.call<ResultAnswer>("GET", `${this.#path}/result`, call);
      if (answer.status === "completed") return decode(answer.result) as Output;
      if (answer.error === null) continue;
      const { type, message } = answer.failure ?? answer.error;
      if (answer.status !== "failed") {
        const text = `run ${this.id} has the status ${answer.status}${message && `: ${message}`}`;
        throw errorOfApi({ type, message: text });
      }
      const text = `run ${this.id} failed: ${type}: ${message}`;
      throw errorOfApi({ type: "WorkflowFailed", message: text }, answer.failure ?? answer.error);
    }
  }

  /** Sends a signal, and returns once it is durable. A run takes each `signalId` once. */
  async signal<Value>(
    signal: Signal<Value>,
    ...rest: Arguments<NoInfer<Value>, { signalId?: string }>
  ): Promise<SentSignal> {
    const route = this.#path + path`/signals/${nameOf(signal, "signal")}`;
    checkOptions("signal", rest[1], ["signalId"]);
    const call = { body: messageOf(signal, rest, this.#api), key: rest[1]?.signalId };
    const query = { run: this.ordinal };
    const sent = await this.#api.report<SentSignal>("POST", route, { ...call, query });
    return { inputDiffers: sent.inputDiffers, warning: sent.warning ?? null };
  }

  /** Returns the answer of the run's handler. Runs that have ended answer too. */
  async query<Input, Result>(
    query: Query<Input, Result>,
    ...rest: Arguments<NoInfer<Input>, Abortable>
  ): Promise<Result> {
    const route = this.#path + path`/queries/${nameOf(query, "query")}`;
    const signal = signalOf("query", rest[1]);
    const call = {
      query: { run: this.ordinal },
      ...inputOf(messageOf(query, rest, this.#api)),
      signal,
    };
    return decode((await this.#api.call<{ result: Json }>("POST", route, call)).result) as Result;
  }

  /** Sends an update, and waits for its result. A run takes each `updateId` once. */
  async update<Input, Result>(
    update: Update<Input, Result>,
    ...rest: Arguments<NoInfer<Input>, Abortable & { updateId?: string }>
  ): Promise<Result> {
    return (await this.startUpdate(update, ...rest)).result({ signal: rest[1]?.signal });
  }

  /** Sends an update, and waits only until the run accepts it. */
  async startUpdate<Input, Result>(
    update: Update<Input, Result>,
    ...rest: Arguments<NoInfer<Input>, Abortable & { updateId?: string }>
  ): Promise<AcceptedUpdate<Result>> {
    const route = this.#path + path`/updates/${nameOf(update, "update")}`;
    checkOptions("update", rest[1], ["updateId", "signal"]);
    const accepted = await this.#api.call<{ update_id: string; ordinal: number }>(
      "POST",
      `${route}/start`,
      {
        query: { run: this.ordinal },
        waits: true,
        ...inputOf(messageOf(update, rest, this.#api)),
        key: rest[1]?.updateId,
        signal: rest[1]?.signal,
      },
    );
    return new Run(this.#api, this.id, accepted.ordinal).getUpdate(update, accepted.update_id);
  }

  /** Returns the handle of an update that was sent earlier. This sends nothing. */
  getUpdate<Result>(update: Update<never, Result>, updateId: string): AcceptedUpdate<Result> {
    const results = this.#path + path`/updates/${nameOf(update, "update")}/results/${updateId}`;
    const result = async (options?: Abortable): Promise<Result> => {
      const signal = signalOf("result", options);
      const call = { query: { run: this.ordinal }, waits: true, signal };
      for (;;) {
        try {
          const answer = await this.#api.call<{ result: Json }>("GET", results, call);
          return decode(answer.result) as Result;
        } catch (error) {
          if (signal?.aborted || (error as Error).name !== "OutcomeUnknown") throw error;
        }
      }
    };
    return { updateId, result };
  }

  /** Yields the events of a stream, each once and in order, until the run ends. */
  async *read<Item>(
    stream: Stream<Item>,
    options: Abortable & { after?: number; restarts?: boolean | "all" } = {},
  ): AsyncGenerator<StreamEvent<Item>, void> {
    checkOptions("read", options, ["after", "restarts", "signal"]);
    let { after, restarts, signal } = options;
    const route = this.#path + path`/streams/${nameOf(stream, "stream")}`;
    const markers = restarts === "all" ? { all_restarts: true } : { restarts };
    for (; ; await sleep(RECONNECT_MS, signal)) {
      const query = { run: this.ordinal, after, ...markers, wait: WAIT };
      for await (const { event, data } of this.#api.events(route, { query, signal })) {
        if (event === "end") return;
        const { value, ...place } = data as StreamPlace & { value: Json };
        after = place.offset;
        if (event === "item") yield { type: "item", value: decode(value) as Item, ...place };
        else if (event === "restart") yield restartOf(place);
      }
    }
  }

  /** Returns the newest item of a stream, and waits for the first. */
  async latest<Item>(stream: Stream<Item>, options?: Abortable): Promise<Item> {
    const signal = signalOf("latest", options);
    const route = this.#path + path`/streams/${nameOf(stream, "stream")}/latest`;
    const call = { query: { run: this.ordinal }, waits: true, signal };
    for (;;) {
      const { item } = await this.#api.call<{ item: { value: Json } | null }>("GET", route, call);
      if (item) return decode(item.value) as Item;
    }
  }

  /** Returns the run's status, and what it waits for. */
  async describe(): Promise<RunInfo> {
    const info = await this.#api.report<RunInfo>("GET", this.#path, {
      query: { run: this.ordinal },
    });
    return { ...info, memo: decode(info.memo) as RunInfo["memo"] };
  }

  /** Returns the run's operations, in the order in which its code called them. */
  async journal(): Promise<JournalEntry[]> {
    const route = `${this.#path}/journal`;
    const call = { query: { run: this.ordinal } };
    return (await this.#api.report<{ entries: JournalEntry[] }>("GET", route, call)).entries;
  }

  /** Returns the run with the runs that are linked to it, such as its children. */
  tree(): Promise<RunTree> {
    return this.#api.report("GET", `${this.#path}/tree`, { query: { run: this.ordinal } });
  }

  /** Asks the run to stop. Its code can clean up. */
  async cancel(reason?: string): Promise<void> {
    await this.#control("cancel", { reason });
  }

  /** Ends the run at once, without cleanup. */
  async terminate(reason?: string): Promise<void> {
    await this.#control("terminate", { reason });
  }

  /** Keeps the run from making progress until `resume`. */
  async pause(reason?: string): Promise<void> {
    await this.#control("pause", { reason });
  }

  /** Lets a paused run go on. */
  async resume(reason?: string): Promise<void> {
    await this.#control("resume", { reason });
  }

  /**
   * Continues a failed or held run without repeating its finished steps. With `acceptInputs`, a run
   * that is held as `moved-input` goes on, although it may repeat an earlier call.
   */
  async retry(reason?: string, options?: { acceptInputs?: boolean }): Promise<Run<Output>> {
    const { ordinal } = await this.#control<ResetResult>("retry", { ...options, reason });
    return new Run(this.#api, this.id, ordinal);
  }

  /** Starts the next run from an earlier position of this one. */
  reset(options: ResetOptions): Promise<ResetResult> {
    return this.#control("reset", options);
  }

  /** Deletes a run that has ended. */
  async delete(reason?: string): Promise<void> {
    // With the ordinal, a repeated request cannot delete the run before this one.
    const run = this.ordinal ?? (await this.describe()).ordinal;
    await this.#api.call("DELETE", this.#path, { query: { run, reason } });
  }

  #control<T>(action: string, options: object): Promise<T> {
    const call = { query: { run: this.ordinal }, body: wireOptions(options) };
    return this.#api.report("POST", `${this.#path}/${action}`, call);
  }
}
