/**
 * The time between a call of `ctx.continueAsNew` and the end of its run.
 *
 * The call has copied the next run's input, so that run would miss the effect of any later message.
 * While the code is on its way out, as in a `finally` block, updates therefore wait for the next run.
 * Signals are put aside, and the next run inherits them.
 *
 * The call throws nothing, so code that does not return its result goes on. Such code soon waits for
 * something new. It then gets its signals after all, and the log warns.
 */

import type { Command } from "../host/protocol.js";
import type { Execution } from "./execution.js";
import { atCallSite } from "./site.js";

/** The patch that marks where a message has been left to the next run. */
const CONTINUE_PATCH = "fusee-continue";
/** Code that begins more operations than this after the call is not on its way out. */
const OPERATIONS_MAX = 100;

/** A signal that the host has delivered. */
export interface Arrival {
  number?: number | undefined;
  /** The number of the handler's call, unless a wait has got the signal. */
  handler?: number;
}

export class Continuation {
  /** The newest turn in which the code has got a signal that was put aside. */
  releasedIn: object | undefined;
  readonly #execution: Execution;
  readonly #site = atCallSite();
  readonly #aside: (Arrival & { number: number; deliver(): void })[] = [];
  #operations = 0;
  #goesOn: boolean;
  #hasEnded = false;
  #hasDeferred = false;
  #hasRested = false;

  /** `command` ends the run. The workflow must return it. */
  constructor(
    execution: Execution,
    public command: Command,
  ) {
    this.#execution = execution;
    this.#goesOn = execution.handlers.isCaller;
  }

  /** Notes a further call, whose input replaces the earlier one. */
  repeat(command: Command): void {
    this.command = command;
    this.#goesOn = true;
  }

  /** Notes that the code begins a condition, or an operation of a type. */
  noteCall(type: string): void {
    const awaitsMessage = type === "wait" || type === "condition";
    this.#goesOn ||= awaitsMessage || ++this.#operations > OPERATIONS_MAX;
  }

  get #isLeaving(): boolean {
    if (this.#hasEnded) return true;
    return !this.#goesOn && this.#execution.hasPending((wait) => wait.type !== "wait");
  }

  /** Puts a signal aside if the code is on its way out, and else calls `deliver`. */
  receive({ number, handler }: Arrival, deliver: () => void): void {
    if (number === undefined || !this.#isLeaving || !this.#execution.patched(CONTINUE_PATCH)) {
      this.#warn("work-after-continue", "has taken a signal", "wait for signals before that call");
      deliver();
      return;
    }
    this.#aside.push({ number, handler, deliver });
    if (this.#hasEnded) this.end();
  }

  /** Delivers the oldest signal that was put aside if the code goes on. Returns whether it has. */
  release(): boolean {
    if (this.#aside.length === 0 || this.#isLeaving) return false;
    this.releasedIn = this.#execution.turn;
    this.#aside.shift()?.deliver();
    return true;
  }

  /** Ends a turn after which the run is still open. */
  rest(): void {
    const execution = this.#execution;
    this.#checkHandlers();
    if (!this.#isLeaving) {
      this.#warn(
        "work-after-continue",
        "goes on",
        "write `return ctx.continueAsNew(...)` in the workflow's own function",
      );
    } else if (!this.#hasEnded && !this.#hasDeferred && execution.patched(CONTINUE_PATCH)) {
      this.#hasDeferred = true;
      execution.command({ type: "defer_updates" });
    }
  }

  /** Hands the signals that were put aside back to the host, because the workflow has ended. */
  end(): void {
    this.#checkHandlers();
    this.#hasEnded = true;
    for (const { number, handler } of this.#aside.splice(0)) {
      this.#execution.command({ type: "unread", number });
      if (handler !== undefined) this.#execution.command({ type: "handled", handler });
    }
  }

  /** Warns of handlers that outlast the turn of the call. */
  #checkHandlers(): void {
    if (this.#hasRested) return;
    this.#hasRested = true;
    const { signal, update } = this.#execution.handlers.running;
    if (signal + update === 0) return;
    const wait = "ctx.condition(() => !ctx.runningUpdates && !ctx.runningSignalHandlers)";
    this.#warn(
      "handlers-at-continue",
      "still runs handlers",
      `first call ctx.deferUpdates(), and await ${wait}`,
    );
  }

  #warn(code: string, what: string, advice: string): void {
    const text = () =>
      `${what} after ctx.continueAsNew(...)${this.#site}, which has already copied the input of the` +
      ` next run; ${advice}`;
    this.#execution.warn(code, text, what);
  }
}
