/** The types of a provider's interface. The package `ai` does not export them by name. */

import type { wrapLanguageModel } from "ai";

export type Model = ReturnType<typeof wrapLanguageModel>;
export type Request = Parameters<Model["doGenerate"]>[0];
export type Answer = Awaited<ReturnType<Model["doGenerate"]>>;
export type Part =
  Awaited<ReturnType<Model["doStream"]>>["stream"] extends ReadableStream<infer One> ? One : never;
