/** The attempts that the host has asked this program to run. */

import { type Deferred, deferred } from "../deferred.js";
import { errorOf, failureOf } from "../failures.js";
import { durationOf } from "../options.js";
import { Attempt, Expired, type Outcome } from "../steps/attempt.js";
import { ThreadPool } from "../steps/threads/pool.js";
import { isUndecodable, verdictOf } from "../steps/verdict.js";
import { now } from "../timers.js";
import {
  decode,
  encodeWholeResult,
  encodeWithErrors,
  forOtherLanguage,
  type Json,
} from "../values.js";
import type { Execution, StepCode } from "../workflow/execution.js";
import type { AttemptMessage, AttemptNews, ProgramMessage } from "./protocol.js";

interface Running {
  attempt: Attempt;
  /** The writes that the host has not answered, oldest first. */
  writes: Deferred<void>[];
}

interface AttemptLosses {
  reportLoss(text: string, token: number): void;
}

/** Gives a step's value to its run, and then calls `finish`. `now` is the time of that turn. */
export type TakeEarly = (value: Json, now: number, finish: () => void) => void;

/** A longer step gains nothing from an early turn, and this clock may have left the engine's. */
const EARLY_MS_MAX = 100;

export class Attempts {
  /** Whether the program has sent `close`. The engine begins to close a little later. */
  isClosing = false;
  readonly #send: (message: ProgramMessage) => void;
  readonly #losses: AttemptLosses;
  readonly #running = new Map<number, Running>();
  readonly #threads: ThreadPool;
  #error: Error | undefined;
  /** The attempts that wait for `release`, and the news about them, in their order. */
  #held: (() => void)[] | undefined = [];

  constructor(send: (message: ProgramMessage) => void, losses: AttemptLosses, threads?: number) {
    this.#losses = losses;
    this.#send = send;
    this.#threads = new ThreadPool(threads);
  }

  /** Lets functions begin. Until then, only an attempt that calls no function gets its answer. */
  release(): void {
    const held = this.#held ?? [];
    this.#held = undefined;
    for (const resume of held) resume();
  }

  #hold(...parameters: Parameters<Attempts["run"]>): void {
    this.#held?.push(() => void this.run(...parameters));
  }

  async run(
    message: AttemptMessage,
    code: StepCode | undefined,
    execution: Execution | undefined,
    take: TakeEarly,
  ): Promise<void> {
    const { token, until, early } = message;
    const clock = now();
    // After `until`, another engine may own the run, so the function must not begin here.
    if (!code || (typeof until === "number" && clock >= until)) {
      this.#send(
        code
          ? { type: "finish", token, expired: true, clock }
          : { type: "finish", token, stopped: true },
      );
      return;
    }
    if (this.#held) return this.#hold(message, code, execution, take);
    const values = execution?.steps.values;
    const encodeResult = execution?.keepsWholeResults ? encodeWholeResult : encodeWithErrors;
    const writes: Deferred<void>[] = [];
    // Only a workflow in TypeScript can read `undefined` and instances of classes.
    const isForPython = message.run === 0 && !message.hosted;
    const attempt = new Attempt(
      message,
      {
        heartbeat: (details) => this.#heartbeat(token, details),
        reportLoss: (text) => this.#losses.reportLoss(`in step ${message.name}, ${text}`, token),
        write: async (items) => {
          if (this.#error) throw this.#error;
          const answers = items.map((item) => {
            const value = isForPython ? forOtherLanguage(item.value) : item.value;
            this.#send({ type: "write", token, stream: item.stream, value });
            const answer = deferred<void>();
            writes.push(answer);
            return answer.promise;
          });
          await Promise.all(answers);
        },
      },
      this.#threads,
    );
    this.#running.set(token, { attempt, writes });
    const outcome = await attempt.run((s) => code(decode(message.input), s));
    if (this.isClosing && "thrown" in outcome) await attempt.awaitClose();
    this.#running.delete(token);
    if (attempt.newestDetails !== undefined) this.#heartbeat(token, attempt.newestDetails);
    const partial = attempt.hasSeenClosing || undefined;
    const fields = fieldsOf(outcome, attempt, isForPython, encodeResult);
    if ("thrown" in outcome && isUndecodable(outcome.thrown, code.schema, message.input)) {
      fields.undecodable = true;
    }
    if (values && fields.value) fields.value = values.share(fields.value);
    const finish = () => {
      try {
        this.#send({ type: "finish", token, partial, ...fields });
      } catch (error) {
        this.#send({ type: "finish", token, partial, ...refusedFields(error, outcome) });
      }
    };
    const tookMs = now() - clock;
    // After a loss, the host may discard the outcome.
    const isUndisturbed =
      !attempt.isStopped && !attempt.isClosing && !attempt.hasLoss && tookMs < EARLY_MS_MAX;
    if (early === undefined || fields.value === undefined || !isUndisturbed) {
      if (attempt.isStopped && "value" in outcome) code.onLateReturn?.(message.name);
      finish();
    } else {
      take(fields.value, early + Math.floor(tookMs * 1000), finish);
    }
  }

  #heartbeat(token: number, details: unknown): void {
    this.#send({ type: "heartbeat", token, details: details as Json });
  }

  receive(news: AttemptNews): void {
    const running = this.#running.get(news.token);
    if (!running) {
      this.#held?.push(() => this.receive(news));
    } else if (news.type === "written") {
      const write = running.writes.shift();
      if (news.error) write?.reject(errorOf(news.error));
      else write?.resolve();
    } else if (news.type === "stop") {
      running.attempt.stop(news.reason);
    } else {
      running.attempt.close();
    }
  }

  /** Asks all functions to stop, because the host has ended. */
  fail(error: Error): void {
    this.#error = error;
    this.#held = undefined;
    for (const { attempt, writes } of this.#running.values()) {
      attempt.stop("shutdown");
      for (const write of writes) write.reject(error);
    }
    this.#threads.close();
  }
}

function fieldsOf(
  outcome: Outcome,
  attempt: Attempt,
  isForPython: boolean,
  encodeResult: typeof encodeWithErrors,
): { value?: Json; [field: string]: unknown } {
  try {
    if ("value" in outcome) {
      const value = encodeResult(outcome.value, "result", attempt);
      return isForPython ? { value: forOtherLanguage(value) } : { value, readable: true };
    }
    if (outcome.thrown instanceof Expired) return { expired: true, clock: now() };
    const verdict = verdictOf(outcome.thrown);
    if (attempt.hasGivenUp(verdict)) return { stopped: true, partial: undefined };
    const { failure, nonRetryable, retryAfter, unstorable } = verdict;
    const delay = retryAfter === undefined ? undefined : durationOf(retryAfter, "RetryAfter");
    return { error: failure, non_retryable: nonRetryable, retry_after: delay, unstorable };
  } catch (error) {
    return refusedFields(error, outcome);
  }
}

/** Another attempt would have the same outcome, which cannot be stored. */
function refusedFields(error: unknown, outcome: Outcome) {
  return { error: failureOf(error), non_retryable: true, unstorable: "value" in outcome };
}
