/** One seed's use of the host: its calls, its stubs and its end. */

import { AsyncLocalStorage } from "node:async_hooks";
import { jsonOf } from "../client/api.js";
import type { Request, Response, Transport } from "../client/transport.js";
import { deferred } from "../deferred.js";
import type { Calls } from "../host/calls.js";
import type { AttemptMessage, Question } from "../host/protocol.js";
import type { Tester } from "../host/session.js";
import type { StepCode } from "../workflow/execution.js";
import { Activity } from "./activity.js";

/** Has the token of the attempt whose stub is running. */
export const inStub = new AsyncLocalStorage<number>();

export function bodyOf<T>(reply: Response): T {
  if (reply.status >= 300) jsonOf(reply);
  return reply.body as T;
}

export class Trial implements Transport, Tester {
  readonly stubs = new Map<string, StepCode>();
  readonly #calls: Calls;
  readonly #activity = new Activity();
  readonly #failure = deferred<never>();
  #hasEnded = false;

  constructor(calls: Calls) {
    this.#calls = calls;
  }

  /** Runs a test until it ends, or until one of its stubs fails it. */
  async run(test: () => unknown): Promise<void> {
    try {
      await this.#activity.watch(() => Promise.race([this.#failure.promise, test()]));
    } finally {
      this.#hasEnded = true;
    }
  }

  rest(): Promise<void> {
    return this.#activity.rest();
  }

  stubOf({ name, pool, token }: AttemptMessage): StepCode | undefined {
    const stub = this.stubs.get(name);
    if (!stub && !pool) return undefined;
    return async (input, s) => {
      try {
        if (stub) return await inStub.run(token, stub, input, s);
        throw new Error(`the remote step ${name} needs a stub: call sim.stub("${name}", ...)`);
      } catch (error) {
        if (!stub || isAssertion(error)) this.#failure.reject(error as Error);
        throw error;
      }
    };
  }

  send(request: Request): Promise<Response> {
    return this.#inTime(() => this.#calls.send(request));
  }

  open(request: Request): ReturnType<Transport["open"]> {
    return this.#inTime(() => this.#calls.open(request));
  }

  ask(message: Question): Promise<Response> {
    return this.#inTime(() => this.#calls.ask(message));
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

/** Knows the errors of `node:assert`, Chai, Vitest and Jest. */
function isAssertion(error: unknown): boolean {
  return Object(error).name === "AssertionError" || "matcherResult" in Object(error);
}
