/** What a test gets for one seed. */

import { Client } from "../client/client.js";
import { type AnyStep, nameOf, type Step } from "../definitions.js";
import { errorOf } from "../failures.js";
import type { SimulationReport } from "../host/protocol.js";
import { type Duration, durationOf } from "../options.js";
import type { ContextPropagator } from "../propagator.js";
import type { StepContext } from "../steps/attempt.js";
import type { ServeOptions } from "../steps/served.js";
import { decode } from "../values.js";
import type { StepCode } from "../workflow/execution.js";
import { bodyOf, inStub, type Trial } from "./trial.js";

/** One call of a step's function or of its stub. */
export interface StepCall<Input = unknown, Output = unknown> {
  name: string;
  /** The idempotency key. */
  key: string;
  attempt: number;
  /** The number of the simulated process that has made the call, from 1. */
  life: number;
  input: Input;
  /** What the function has returned, if it has. */
  value: Output | undefined;
  /** What it has thrown, if it has. */
  error: Error | undefined;
  /** Whether this is the first call of its key that has returned. */
  effect: boolean;
}

const stepName = (step: AnyStep | string) =>
  typeof step === "string" ? step : nameOf(step, "step");

/** A client of an engine on a simulated machine. Its calls survive the crashes of that engine. */
export class Simulation extends Client {
  readonly #trial: Trial;

  /** Only `simulate` creates one. */
  constructor(
    trial: Trial,
    readonly seed: number,
    propagator?: ContextPropagator,
  ) {
    super(trial, propagator);
    this.#trial = trial;
  }

  /** Replaces the function of each step that has this name, including a remote one. */
  stub<Input = unknown, Output = unknown>(
    step: Step<Input, Output> | string,
    code: (input: Input, s: StepContext) => NoInfer<Output> | Promise<NoInfer<Output>>,
  ): void {
    const name = stepName(step);
    if (typeof code !== "function") throw new TypeError(`the stub of ${name} must be a function`);
    if (step === name) this.#trial.notes.named.add(name);
    this.#trial.stubs.set(name, code as StepCode);
  }

  /** Like `engine.serve`. A served step runs unless it has a stub, and `slots` limits nothing. */
  serve(options: ServeOptions): Promise<void> {
    return this.#trial.served.add(options);
  }

  /** Returns the calls of one step or of all, in order, with those that a crash has repeated. */
  async calls<Input, Output>(
    step?: Step<Input, Output> | string,
  ): Promise<StepCall<Input, Output>[]> {
    const name = step === undefined ? undefined : stepName(step);
    const { calls } = bodyOf<SimulationReport>(await this.#trial.ask({ type: "report" }));
    return calls
      .filter((call) => name === undefined || call.name === name)
      .map(({ input, value, error, effect = false, ...call }) => ({
        ...call,
        input: decode(input) as Input,
        value: decode(value) as Output | undefined,
        error: error ? errorOf(error) : undefined,
        effect,
      }));
  }

  /** Returns the first successful call of each key: what an idempotent service would have done. */
  async effects<Input, Output>(
    step?: Step<Input, Output> | string,
  ): Promise<StepCall<Input, Output>[]> {
    return (await this.calls(step)).filter((call) => call.effect);
  }

  /** Lets virtual time pass. In a stub, it makes the step take that long, unless it must stop. */
  async skip(duration: Duration): Promise<void> {
    await this.#timeAfter(duration);
  }

  /** Returns the virtual time. */
  async now(): Promise<Date> {
    return new Date((await this.#timeAfter("0s")) / 1000);
  }

  /** Kills the simulated process. The next one recovers from the simulated disk. */
  async crash(): Promise<void> {
    bodyOf(await this.#trial.ask({ type: "crash" }));
  }

  async #timeAfter(given: Duration): Promise<number> {
    const duration = durationOf(given, "the duration");
    const stub = inStub.getStore();
    if (stub) await stub.attempt.flush();
    return bodyOf(await this.#trial.ask({ type: "skip", duration, token: stub?.token }));
  }
}
