/** One seed's use of the host: its calls, its stubs and its end. */

import { AsyncLocalStorage } from "node:async_hooks";
import { jsonOf } from "../client/api.js";
import type { Request, Response, Transport } from "../client/transport.js";
import { deferred } from "../deferred.js";
import { isFirst } from "../diagnostics.js";
import type { Calls } from "../host/calls.js";
import type { AttemptMessage, Question } from "../host/protocol.js";
import type { Tester } from "../host/session.js";
import type { Attempt } from "../steps/attempt.js";
import { ServedSteps } from "../steps/served.js";
import { now, sleep } from "../timers.js";
import type { Answer, StepCode } from "../workflow/execution.js";
import { Activity } from "./activity.js";

/** Has the attempt whose stub is running. */
export const inStub = new AsyncLocalStorage<{ token: number; attempt: Attempt }>();

/** How long the end of a test waits for the stubs that have called the engine. */
const STUBS_MS_MAX = 2000;

/** What the seeds of one simulation collect together. */
export class Notes {
  /** The names that stubs were given as a text, which no compiler checks. */
  readonly named = new Set<string>();
  readonly called = new Set<string>();
}

export function bodyOf<T>(reply: Response): T {
  if (reply.status >= 300) jsonOf(reply);
  return reply.body as T;
}

export class Trial implements Transport, Tester {
  readonly stubs = new Map<string, StepCode>();
  readonly served: ServedSteps;
  readonly #calls: Calls;
  readonly #activity = new Activity();
  readonly #failure = deferred<never>();
  /** The attempts whose stubs have called the engine. The host no longer waits for them. */
  readonly #callers = new Set<Attempt>();
  #hasEnded = false;

  constructor(
    calls: Calls,
    readonly notes: Notes,
  ) {
    this.#calls = calls;
    this.served = new ServedSteps((message) => this.ask(message));
  }

  /** Runs a test until it ends, or until one of its stubs fails it. */
  async run(test: () => unknown): Promise<void> {
    try {
      await this.#activity.watch(() => Promise.race([this.#failure.promise, test()]));
      await this.#awaitCallers();
    } finally {
      this.#hasEnded = true;
    }
  }

  async #awaitCallers(): Promise<void> {
    const until = now() + STUBS_MS_MAX;
    for (const attempt of this.#callers) {
      while (!attempt.life.hasEnded && !attempt.isStopped && now() < until) {
        await Promise.race([this.#failure.promise, sleep(1)]);
      }
    }
  }

  /** Prints the warnings of workflow code, because only a failed seed shows the engine's log. */
  note({ commands }: Answer): void {
    for (const command of commands) {
      const isWarning =
        command.type === "log" && (command.level === "warning" || command.level === "error");
      if (isWarning && isFirst(command.text))
        console.warn(`fusee: a simulated run logs: ${command.text}`);
    }
  }

  rest(): Promise<void> {
    return this.#activity.rest();
  }

  stubOf({ name, pool, token }: AttemptMessage): StepCode | undefined {
    this.notes.called.add(name);
    const stub = this.stubs.get(name);
    if (!stub && (!pool || this.served.find(pool, name))) return undefined;
    return async (input, s) => {
      try {
        if (stub) return await inStub.run({ token, attempt: s as Attempt }, stub, input, s);
        throw new Error(
          `the remote step ${name} needs a stub: call sim.stub("${name}", ...), or sim.serve for its pool ${pool}`,
        );
      } catch (error) {
        if (!stub || isAssertion(error)) this.#failure.reject(error as Error);
        throw error;
      }
    };
  }

  send(request: Request): Promise<Response> {
    this.#noteCaller();
    return this.#inTime(() => this.#calls.send(request));
  }

  open(request: Request): ReturnType<Transport["open"]> {
    this.#noteCaller();
    return this.#inTime(() => this.#calls.open(request));
  }

  reportLoss(text: string): void {
    if (!this.#hasEnded) this.#calls.reportLoss(text);
  }

  ask(message: Question): Promise<Response> {
    if (message.type !== "skip") this.#noteCaller();
    return this.#inTime(() => this.#calls.ask(message));
  }

  #noteCaller(): void {
    const stub = inStub.getStore();
    if (stub) this.#callers.add(stub.attempt);
  }

  /** A call that outlasts its test never settles, so it neither fails nor reaches the next seed. */
  async #inTime<T>(call: () => Promise<T>): Promise<T> {
    if (!this.#hasEnded) {
      const answer = call();
      await answer.catch(() => {});
      if (!this.#hasEnded) return answer;
    }
    return new Promise(() => {});
  }
}

/** A matcher throws a plain error for a value of the wrong type, so only its first frame tells. */
const MATCHER_FRAME = /node_modules[\\/](@?vitest|chai|expect|jest-matcher-utils)[\\/]/;

/** Knows the errors of `node:assert`, Chai, Vitest and Jest. */
function isAssertion(error: unknown): boolean {
  const { name, message, stack } = Object(error);
  if (name === "AssertionError" || "matcherResult" in Object(error)) return true;
  const [frame = ""] = /^ +at .*/m.exec(String(stack)) ?? [];
  return MATCHER_FRAME.test(frame) || String(message).includes("Matcher error");
}
