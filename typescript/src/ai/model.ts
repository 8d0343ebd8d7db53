/** Makes a step of each request to a model. */

import * as ai from "ai";
import { nameOf, type Stream } from "../definitions.js";
import { CancelledError, FuseeError } from "../errors.js";
import { checkOptions, type Retry } from "../options.js";
import type { StepContext } from "../steps/attempt.js";
import { runGlobals } from "../workflow/globals.js";
import { type Call, collect, generate } from "./answers.js";
import { ALL_URLS, type Download, withFiles } from "./files.js";
import { asFinal, withoutRetryHint, withRetryHint } from "./retries.js";
import {
  checkArguments,
  checkSignal,
  isOwnSignal,
  type LocalStepOptions,
  runStep,
  type Steps,
} from "./steps.js";
import type { Model, Part, Request } from "./types.js";
import { digestOf } from "./values.js";

const MODEL_RETRY: Retry = { attempts: 6, initial: "1s", max: "1m" };
/** The versions of the providers' interface in versions 6 and 7 of the AI SDK. */
const INTERFACES: string[] = ["v3", "v4"];

/** The options of a model's steps. By default, a request has six attempts. */
export interface DurableModelOptions<Other = never> extends LocalStepOptions {
  /** The stream that gets the text of each answer while it arrives. It may have other items too. */
  tokens?: Stream<string | Other>;
  /** Fetches a file whose URL the model does not take. The default is the AI SDK's `createDownload()`. */
  download?: Download;
}

/**
 * Returns a model whose requests are steps of a workflow. Pass it to `generateText`, `streamText`
 * or `ToolLoopAgent` in that workflow.
 */
export function durableModel<Other = never>(
  ctx: Steps,
  model: Exclude<ai.LanguageModel, string>,
  options: DurableModelOptions<Other> = {},
): Model {
  checkOptions("durableModel", options);
  const { tokens, download, retry = MODEL_RETRY, ...others } = options;
  const stepOptions = { ...others, retry };
  checkArguments("durableModel", ctx, stepOptions);
  if (tokens !== undefined) nameOf(tokens, "stream");
  if (typeof model?.doGenerate !== "function") {
    throw new TypeError(
      'durableModel needs a model object, such as openai("gpt-5") or gateway("openai/gpt-5")',
    );
  }

  async function ask<Output>(
    name: string,
    read: (call: Call) => Promise<Output>,
    { params, model }: { params: Request; model: Model },
  ): Promise<Output> {
    checkSignal(ctx, params.abortSignal);
    const attempt = async (_: unknown, s: StepContext) => {
      const abortSignal = s.signal;
      const fetchFile: Download = ({ url }) =>
        (download ?? ai.createDownload())({ url, abortSignal });
      const write = (text: string) =>
        tokens && text ? s.write(tokens, text.toWellFormed()) : undefined;
      try {
        const prompt = await withFiles(params.prompt, model, fetchFile);
        const request = { ...params, prompt, abortSignal };
        return await read({ model, request, download: fetchFile, write });
      } catch (error) {
        abortSignal.throwIfAborted();
        throw withRetryHint(error);
      }
    };
    try {
      return await runStep(ctx, name, { prompt: digestOf(params.prompt) }, attempt, stepOptions);
    } catch (error) {
      throw asFinal(withoutRetryHint(error));
    }
  }

  const durable = ai.wrapLanguageModel({
    model,
    middleware: {
      overrideSupportedUrls: () => ALL_URLS,
      wrapGenerate: (call) => ask("model.generate", generate, call),
      wrapStream: async (call) => {
        const parts = ask("model.stream", collect, call);
        // Only a run of format level 9 or later has its own globals.
        if (runGlobals() && isOwnSignal(ctx, call.params.abortSignal))
          await parts.catch(throwIfProviders);
        return { stream: streamOf(parts) };
      },
    },
  });
  const [given, newest] = [model, durable].map((one) =>
    INTERFACES.indexOf(one.specificationVersion),
  ) as [number, number];
  if (given < 0 || given > newest) {
    throw new TypeError(
      `durableModel needs version 6 or 7 of the package ai, and a provider for that version; ai has` +
        ` the interface ${durable.specificationVersion}, and the model ${model.specificationVersion}`,
    );
  }
  return durable;
}

/**
 * `streamText` gives an error of `doStream` to `onError`, and ends its streams normally. That is right
 * for the provider's errors, but a cancelled run would complete with half an answer.
 */
function throwIfProviders(error: unknown): void {
  if (!(error instanceof FuseeError || error instanceof CancelledError)) throw error;
}

/** Returns the stream of a step's parts. The step's error breaks the stream. */
function streamOf(parts: Promise<Part[]>): ReadableStream<Part> {
  return new ReadableStream({
    async start(controller) {
      for (const part of await parts) controller.enqueue(part);
      controller.close();
    },
  });
}
