/** What the steps of models and of tools share. */

import { step } from "../definitions.js";
import { RetriesExhausted, RetryAfter } from "../errors.js";
import { type StepOptions, wireStepOptions } from "../options.js";
import type { StepContext } from "../steps/attempt.js";
import type { Context } from "../workflow/context.js";
import { pack, unpack } from "./values.js";

/** The part of a workflow's context that the integration uses, whatever the workflow's input is. */
export type Steps = Pick<Context<unknown>, "step" | "signal">;

/** These steps use objects of the workflow, so they cannot run in a pool. */
export type LocalStepOptions = Omit<StepOptions, "pool" | "poolTimeout">;

/** Checks arguments early, because the AI SDK would send a tool's later error to the model. */
export function checkArguments(call: string, ctx: Steps, options: LocalStepOptions): void {
  if (typeof ctx?.step !== "function") {
    throw new TypeError(`the first argument of ${call} must be ctx; call it in a workflow`);
  }
  if ("pool" in options || "poolTimeout" in options) {
    throw new TypeError(`the steps of ${call} cannot run in a pool; remove that option`);
  }
  wireStepOptions(options);
}

export const isOwnSignal = (ctx: Steps, signal: AbortSignal | undefined): boolean =>
  signal === undefined || signal === ctx.signal;

/**
 * The AI SDK's `timeout` is a signal with a real timer, which a replay would not repeat. Its steering
 * passes a signal too, and nothing tells the two apart.
 */
export function checkSignal(ctx: Steps, signal: AbortSignal | undefined): void {
  if (isOwnSignal(ctx, signal)) return;
  throw new TypeError(
    "in a workflow, the AI SDK takes no timeout, and no abortSignal but ctx.signal; give the" +
      " timeout to durableModel or durableTools, or stop the call with ctx.race. It takes no" +
      " experimental_steering either, whose abort signal cannot be told from a timeout's; add" +
      " such messages in prepareStep",
  );
}

/** Runs a function as a step. It throws the last attempt's error, without the wrappers of retries. */
export async function runStep<Input, Output>(
  ctx: Steps,
  name: string,
  input: Input,
  code: (input: Input, s: StepContext) => Promise<Output>,
  options: LocalStepOptions,
): Promise<Output> {
  const packed = step(name, async (recorded: unknown, s) =>
    pack(await code(unpack(recorded) as Input, s)),
  );
  try {
    return unpack(await ctx.step(packed, pack(input), options)) as Output;
  } catch (error) {
    const last = (error instanceof RetriesExhausted && error.cause) || error;
    throw (last instanceof RetryAfter && last.cause) || last;
  }
}
