/** A step worker: it takes the remote steps of a pool over HTTP, as docs/contribute/step-protocol.md specifies. */

import { randomUUID } from "node:crypto";
import { jsonOf } from "../client/api.js";
import {
  type HttpOptions,
  HttpTransport,
  type Response,
  SILENCE_MAX_MS,
} from "../client/transport.js";
import { deferred } from "../deferred.js";
import type { AnyStep } from "../definitions.js";
import { actionOfVariable, isStrictByVariable, printAlone, printOnce } from "../diagnostics.js";
import { ConfigError, StepCancelled } from "../errors.js";
import { type Failure, TRACEBACK_BYTES_MAX, tracebackOf } from "../failures.js";
import { LOSSY_VALUE, refuseLoss } from "../losses.js";
import { checkOptions, durationOf } from "../options.js";
import { checkPropagator, inContext, type Propagating } from "../propagator.js";
import { drainOnSignal } from "../shutdown.js";
import { clearTimeout, nextTurn, now, setTimeout, sleep } from "../timers.js";
import { inTrace } from "../tracing.js";
import { decode, encodeWithErrors, forOtherLanguage, type Json } from "../values.js";
import { Attempt, type AttemptCall, type Outcome } from "./attempt.js";
import { stepsByName } from "./served.js";
import { refuseInStepThread } from "./threads/messages.js";
import { callStep, ThreadPool } from "./threads/pool.js";
import { isUndecodable, refusalOf, type Verdict, verdictOf } from "./verdict.js";

export interface StepWorkerOptions extends Omit<HttpOptions, "retrySeconds">, Propagating {
  pool: string;
  steps: readonly AnyStep[];
  /** How many steps run at a time. The default is 10. */
  slots?: number;
  /** How many threads run the steps that have the option `thread`. The default is one for each CPU. */
  threads?: number;
  /** For how many seconds `close` waits for running steps. The default is 10. */
  drainSeconds?: number;
  /**
   * For how many seconds a function keeps its slot after its timeout, or after its run is
   * terminated or times out. The default is 60.
   */
  abandonSeconds?: number;
  /** With `false`, Ctrl-C and SIGTERM do not close the step worker. */
  handleSignals?: boolean;
}

interface Call extends AttemptCall {
  step: string;
  input?: Json;
  arguments?: Json;
  hosted?: boolean;
}

interface Answer {
  attempts: { token: string; call: Call }[];
  stop: string[];
  lease: number;
  ended?: string[];
  status?: "pending" | "recorded" | "refused";
}

interface Job {
  attempt: Attempt;
  step: string;
  done: Promise<void>;
  /** Set once the engine has said that the outcome cannot count. */
  timer?: NodeJS.Timeout;
}

const OPTIONS = [
  "pool",
  "steps",
  "url",
  "token",
  "slots",
  "threads",
  "drainSeconds",
  "abandonSeconds",
  "handleSignals",
  "contextPropagator",
];
/** The step workers of one process die together, so the engine must know them by one name. */
const NAME = `node-${randomUUID()}`;
/** Further hung functions keep their slots, because each poll names them all. */
const ABANDONED_MAX = 1000;
const TIMER_MS_MAX = 2 ** 31 - 1;
const SLOTS_MAX = 500;
const RETRY_MS = 250;
/** How long a closing step worker tries to give its last attempts back. */
const GIVE_BACK_MS = 2000;
const SILENCE_MIN_MS = 2000;
/** A report gets the time that a link of this speed needs to carry it. */
const CHARACTERS_PER_MS = 8;

/**
 * Runs the steps of a pool for an engine in another process. It starts no host.
 *
 * @example
 * ```ts
 * const url = "http://127.0.0.1:7118";
 * await StepWorker.start({ url, pool: "payments", steps: [charge] }).stopped;
 * ```
 */
export class StepWorker {
  /** Resolves after `close`. Rejects if the engine refuses the step worker, as for a bad token. */
  readonly stopped: Promise<void>;

  readonly #options: StepWorkerOptions;
  readonly #abandonMs: number;
  readonly #drainMs: number;
  readonly #transport: HttpTransport;
  readonly #threads: ThreadPool;
  readonly #steps: Map<string, AnyStep>;
  readonly #running = new Map<string, Job>();
  /** The tokens of the attempts that have not begun, and have not been asked to stop. */
  readonly #waiting = new Set<string>();
  /** The tokens of the hung functions. They have no slot, but keep their leases and permits. */
  readonly #abandoned = new Set<string>();
  readonly #requests = new Set<AbortController>();
  readonly #ending = deferred<void>();
  #slotFreed = deferred<void>();
  #state: "open" | "closing" | "ended" = "open";
  #isUnreachable = false;
  #hasBeenAccepted = false;
  #leaseMs = 10_000;

  /** Starts taking steps. While no engine answers, the step worker keeps trying. */
  static start(options: StepWorkerOptions): StepWorker {
    return new StepWorker(options);
  }

  private constructor(options: StepWorkerOptions) {
    refuseInStepThread("StepWorker.start");
    checkOptions("StepWorker.start", options, OPTIONS);
    checkPropagator(options);
    const { slots = 10, steps } = options;
    if (!Number.isInteger(slots) || slots < 1) throw new ConfigError("slots must be at least 1");
    const { abandonSeconds = 60 } = options;
    if (typeof abandonSeconds !== "number" || !(abandonSeconds >= 0))
      throw new ConfigError("abandonSeconds must be a number of seconds, at least 0");
    this.#abandonMs = Math.min(abandonSeconds * 1000, TIMER_MS_MAX);
    this.#drainMs = Math.min((options.drainSeconds ?? 10) * 1000, TIMER_MS_MAX);
    if (steps.length === 0) throw new ConfigError("a step worker needs at least one step");
    this.#steps = stepsByName(steps);
    this.#options = options;
    this.#threads = new ThreadPool(options.threads, TRACEBACK_BYTES_MAX);
    this.#transport = new HttpTransport({ ...options, retrySeconds: 1 }, true);
    const release = options.handleSignals === false ? undefined : drainOnSignal(() => this.close());
    this.stopped = this.#serve(slots).finally(release);
  }

  /** Takes no further steps, waits for the running ones, and gives back those that take too long. */
  close(): Promise<void> {
    if (this.#state === "open") this.#state = "closing";
    this.#ending.resolve();
    return this.stopped;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #serve(slots: number): Promise<void> {
    const polls = this.#takeAttempts(slots).catch(this.#ending.reject);
    this.#renewLeases().catch(this.#ending.reject);
    try {
      await this.#ending.promise;
      for (const { attempt } of this.#running.values()) attempt.close();
      this.#slotFreed.resolve();
      await within(GIVE_BACK_MS, [this.#post("poll", { closing: true }), polls]);
      const running = [...this.#running]
        .filter(([token]) => !this.#abandoned.has(token))
        .map(([, { done }]) => done);
      await within(this.#drainMs, running);
      const givenBack = [...this.#running].map(([token, { attempt }]) => {
        attempt.stop("shutdown");
        const outcome = { partial: true, details: attempt.newestDetails };
        return this.#post("finish", { token, outcome });
      });
      await within(GIVE_BACK_MS, givenBack);
    } finally {
      this.#state = "ended";
      for (const { attempt, timer } of this.#running.values()) {
        clearTimeout(timer);
        attempt.stop("shutdown");
      }
      this.#threads.close();
      for (const request of this.#requests) request.abort();
    }
  }

  async #takeAttempts(slots: number): Promise<void> {
    const wants = { pools: [this.#options.pool], steps: [...this.#steps.keys()] };
    while (this.#state === "open") {
      const free = Math.min(slots - this.#running.size + this.#abandoned.size, SLOTS_MAX);
      if (free <= 0) {
        this.#slotFreed = deferred();
        await this.#slotFreed.promise;
        continue;
      }
      const { attempts } = await this.#post("poll", { ...wants, slots: free });
      await this.#beginInTurn(attempts);
    }
  }

  /** Functions that compute block the event loop, so this renews the leases between them. */
  async #beginInTurn(attempts: Answer["attempts"]): Promise<void> {
    let renewedAt = now();
    for (const { token } of attempts) this.#waiting.add(token);
    for (const { token, call } of attempts) {
      if (now() - renewedAt > this.#leaseMs / 20) {
        await this.#post("poll", { running: this.#leased(), closing: true });
        renewedAt = now();
      }
      if (this.#waiting.delete(token) && this.#state === "open") this.#begin(token, call);
      else await this.#post("finish", { token, outcome: { partial: true } });
      if (this.#waiting.size > 0) await nextTurn();
    }
  }

  #leased(): string[] {
    return [...this.#running.keys(), ...this.#waiting];
  }

  /** The engine holds each of these polls for a third of a lease, or until an attempt must stop. */
  async #renewLeases(): Promise<void> {
    for (;;) await this.#post("poll", { running: this.#leased() });
  }

  #begin(token: string, call: Call): void {
    if (this.#running.has(token)) return;
    let written = 0;
    const attempt: Attempt = new Attempt(
      call,
      {
        // The finish reports a lasting error, and carries the newest details again.
        heartbeat: (details) => this.#post("heartbeat", { token, details }).then(ignore, ignore),
        reportLoss: (text) => reportLoss(`in step ${call.step}, ${text}`),
        write: async (given) => {
          const items = given.map((item) => ({ ...item, value: forCaller(item.value, call) }));
          if ((await this.#decided("write", { token, first: written, items })) === "refused") {
            attempt.stop();
            throw new StepCancelled(`the engine takes no more items from step ${call.key}`);
          }
          written += items.length;
        },
      },
      this.#threads,
    );
    const step = this.#steps.get(call.step) as AnyStep;
    const code = () => callStep(step, decode(call.arguments ?? call.input), attempt);
    const done = attempt
      .run((s) => inTrace(s.trace, () => inContext(this.#options.contextPropagator, s, code)))
      .then((outcome) => this.#finish(token, attempt, outcome, call, written))
      .catch(this.#ending.reject)
      .finally(() => {
        clearTimeout(this.#running.get(token)?.timer);
        this.#running.delete(token);
        this.#abandoned.delete(token);
        this.#slotFreed.resolve();
      });
    this.#running.set(token, { attempt, step: call.step, done });
  }

  /** Nothing can kill a function. If one goes on although its attempt has ended, reuse its slot. */
  #abandonLater(token: string): void {
    const job = this.#running.get(token);
    if (!job || job.timer) return;
    job.timer = setTimeout(() => {
      const isFreed = this.#abandoned.size < ABANDONED_MAX;
      if (isFreed) this.#abandoned.add(token);
      printAlone(
        "hung-step",
        `step ${JSON.stringify(job.step)} (${job.attempt.key}) still runs` +
          ` ${this.#abandonMs / 1000} s after its attempt has ended, and` +
          ` ${isFreed ? "loses its slot" : "keeps its slot until the process restarts"};` +
          " pass its signal to what it awaits",
      );
      this.#slotFreed.resolve();
    }, this.#abandonMs).unref();
  }

  async #finish(
    token: string,
    attempt: Attempt,
    outcome: Outcome,
    call: Call,
    written: number,
  ): Promise<void> {
    const ending = "value" in outcome ? outcome : verdictOf(outcome.thrown, TRACEBACK_BYTES_MAX);
    // A shutdown may have caused any error but a verdict on retries. A host has the same rule.
    const hasGivenUp =
      "failure" in ending &&
      (attempt.hasGivenUp(ending) ||
        (attempt.isClosing && !ending.nonRetryable && ending.retryAfter === undefined));
    const partial = attempt.isStopped || attempt.hasSeenClosing || hasGivenUp;
    const { schema } = this.#steps.get(call.step) as AnyStep;
    const input = call.arguments ?? call.input;
    const undecodable =
      ("thrown" in outcome && isUndecodable(outcome.thrown, schema, input)) || undefined;
    const send = (fields: object) =>
      this.#decided("finish", { token, outcome: { ...fields, written, partial, undecodable } });
    try {
      await send({ ...fieldsOf(ending, call, attempt), details: attempt.newestDetails });
    } catch (error) {
      const refusal = refusalOf(error, TRACEBACK_BYTES_MAX);
      await send(fieldsOf({ ...refusal, unstorable: "value" in ending }, call, attempt));
    }
  }

  async #decided(route: string, fields: object): Promise<Answer["status"]> {
    for (;;) {
      const { status } = await this.#post(route, fields);
      if (status !== "pending") return status;
    }
  }

  /** Repeats a request until an engine answers it. Every answer may ask attempts to stop. */
  async #post(route: string, fields: object): Promise<Answer> {
    const uploadMs = route === "poll" ? 0 : JSON.stringify(fields).length / CHARACTERS_PER_MS;
    for (; this.#state !== "ended"; await sleep(RETRY_MS)) {
      // A new engine may have a longer lease period. With `closing`, it says so at once.
      const isProbe = route === "poll" && (this.#isUnreachable || !this.#hasBeenAccepted);
      const body = { worker: NAME, ...fields, ...(isProbe && { closing: true }) };
      // An answer takes up to a third of a lease period. That leaves time for another replica.
      const answerMs = Math.max((this.#leaseMs * 2) / 3, SILENCE_MIN_MS);
      const silenceMs = answerMs + Math.min(uploadMs, SILENCE_MAX_MS);
      const controller = new AbortController();
      this.#requests.add(controller);
      const response = await this.#transport
        .send(
          {
            method: "POST",
            path: `/steps/${route}`,
            headers: {},
            body,
            signal: controller.signal,
            silenceMs,
          },
          (response) => this.#checkSender(response),
        )
        .catch((error: Error) => this.#warn(error))
        .finally(() => this.#requests.delete(controller));
      if (!response || response.status >= 500 || [408, 409, 429].includes(response.status))
        continue;
      this.#isUnreachable = false;
      const answer = jsonOf(response) as Answer;
      this.#hasBeenAccepted = true;
      this.#leaseMs = answer.lease * 1000;
      for (const token of answer.stop) {
        this.#running.get(token)?.attempt.stop();
        this.#waiting.delete(token);
      }
      for (const token of answer.ended ?? []) this.#abandonLater(token);
      return answer;
    }
    throw new StepCancelled("the step worker has closed");
  }

  /** Throws if a proxy answers in place of the API, as it may during a deploy. */
  #checkSender({ status, body }: Response): void {
    if (!this.#hasBeenAccepted || [400, 401, 403, 413, 422].includes(status)) return;
    const { attempts, error } = (body ?? {}) as { attempts?: unknown; error?: { type?: string } };
    if (!Array.isArray(attempts) && !error?.type) throw new Error(`status ${status} from a proxy`);
  }

  #warn(error: Error): undefined {
    if (this.#isUnreachable || this.#state !== "open") return;
    this.#isUnreachable = true;
    printAlone(
      "engine-unreachable",
      `the step worker keeps trying: ${error.message.split(";")[0]}`,
    );
  }
}

function ignore(): void {}

/** A step worker cannot hold a run, so a loss that is an error makes its value unstorable. */
function reportLoss(text: string): void {
  const action = actionOfVariable(LOSSY_VALUE) ?? (isStrictByVariable() ? "error" : "warn");
  printOnce(LOSSY_VALUE, text, action);
  refuseLoss(text, action);
}

/** Only a workflow in TypeScript can read `undefined` and instances of classes. */
function forCaller(value: Json, { hosted }: Call): Json {
  return hosted ? value : forOtherLanguage(value);
}

function fieldsOf(ending: { value: unknown } | Verdict, call: Call, attempt: Attempt): object {
  if ("value" in ending)
    return { value: forCaller(encodeWithErrors(ending.value, "result", attempt), call) };
  const { nonRetryable, retryAfter, unstorable } = ending;
  // The engine knows such a failure by these words.
  const opening = unstorable
    ? `step '${call.step}' has run, but its result cannot be stored: `
    : "";
  const failure = remoteFailure({ ...ending.failure, message: opening + ending.failure.message });
  return {
    failure: {
      ...failure,
      non_retryable: nonRetryable,
      retry_after: retryAfter === undefined ? undefined : durationOf(retryAfter, "RetryAfter"),
    },
  };
}

function remoteFailure(failure: Failure): object {
  const { type, message, cause } = failure;
  return { type, message, traceback: tracebackOf(failure), cause: cause && remoteFailure(cause) };
}

/** Waits until all promises have settled, but no longer than the time. */
async function within(ms: number, promises: Promise<unknown>[]): Promise<void> {
  const timeUp = deferred<void>();
  const timer = setTimeout(timeUp.resolve, ms);
  await Promise.race([Promise.allSettled(promises), timeUp.promise]);
  clearTimeout(timer);
}
