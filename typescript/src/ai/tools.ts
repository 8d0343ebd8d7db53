/** Makes a step of each call of a tool. */

import type { ToolSet } from "ai";
import { EncodeError } from "../errors.js";
import { checkOptions } from "../options.js";
import type { StepContext } from "../steps/attempt.js";
import { encode } from "../values.js";
import {
  checkArguments,
  checkSignal,
  type LocalStepOptions,
  runStep,
  type Steps,
} from "./steps.js";
import { canonicalJson, pack } from "./values.js";

/** All copies of the package share this key. */
const STEP = Symbol.for("fusee.toolStep");

type Execute = (input: unknown, call: { abortSignal?: AbortSignal }) => unknown;

/** A tool's schema may turn its input into instances of classes that have no converter. */
function isStorable(input: unknown): boolean {
  try {
    encode(pack(input));
    return true;
  } catch (error) {
    if (error instanceof EncodeError) return false;
    throw error;
  }
}

/** Returns a tool's result, which for a generator is its last value. */
async function resultOf(returned: unknown): Promise<unknown> {
  if (!(Symbol.asyncIterator in Object(returned))) return returned;
  let last: unknown;
  for await (const value of returned as AsyncIterable<unknown>) last = value;
  return last;
}

/** The AI SDK's default for `replay` is "never". The options decide only for a tool that sets none. */
function optionsOf({ replay }: { replay?: unknown }, options: LocalStepOptions): LocalStepOptions {
  if (replay === "never") return { ...options, atMostOnce: true, retry: undefined };
  return { ...options, atMostOnce: options.atMostOnce ?? replay !== "safe" };
}

/**
 * Returns tools whose calls are steps of a workflow. Only what a tool returns or throws is recorded.
 *
 * By default, a call has one attempt, and runs again after a crash only with `replay: "safe"`.
 * A tool without `execute` stays as it is.
 */
export function durableTools<Tools extends ToolSet>(
  ctx: Steps,
  tools: Tools,
  options: LocalStepOptions = {},
): Tools {
  checkOptions("durableTools", options);
  checkArguments("durableTools", ctx, options);
  const isTool = (tool: unknown) => typeof tool === "object" && tool !== null;
  if (!isTool(tools) || Array.isArray(tools) || !Object.values(tools).every(isTool)) {
    throw new TypeError("durableTools needs the tools by name, as in { weather, refund }");
  }
  const entries = Object.entries(tools).map(([name, tool]) => {
    const original = tool.execute as Execute | undefined;
    if (!original) return [name, tool];
    const execute: Execute = (input, call) => {
      checkSignal(ctx, call.abortSignal);
      const isRecorded = isStorable(input);
      const attempt = (recorded: unknown, s: StepContext) => {
        const inStep = { ...call, abortSignal: s.signal, [STEP]: s };
        return resultOf(original.call(tool, isRecorded ? recorded : input, inStep));
      };
      const stepInput = isRecorded ? input : JSON.parse(canonicalJson(input));
      return runStep(ctx, `tool.${name}`, stepInput, attempt, optionsOf(tool, options));
    };
    return [name, { ...tool, execute }];
  });
  return Object.fromEntries(entries);
}

/**
 * Returns the context of a tool's step, whose `key` is the call's idempotency key. Pass the second
 * argument of the tool's `execute`.
 */
export function stepOf(call: { toolCallId: string }): StepContext {
  const s: StepContext | undefined = Object(call)[STEP];
  if (s) return s;
  throw new TypeError(
    "stepOf needs the whole second argument of execute, in a tool that durableTools has wrapped",
  );
}
