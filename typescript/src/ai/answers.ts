/** Asks a model within a step, and returns the answer that the journal records. */

import { randomUUID } from "node:crypto";
import { NonRetryable } from "../errors.js";
import { type Download, withData } from "./files.js";
import type { Answer, Model, Part, Request } from "./types.js";

/** No longer answer fits into a step's result. */
const CHARACTERS_MAX = 4 * 1024 * 1024;
/** The least that a part adds to the record, unless it continues the part before it. */
const PART_CHARACTERS = 16;

/** One attempt of a request. */
export interface Call {
  model: Model;
  request: Request;
  download: Download;
  /** Passes text on to the readers of the stream. */
  write(text: string): Promise<void> | undefined;
}

/** If the provider gave no ID or time, the AI SDK would draw new ones on each replay. */
function metadataOf({ id, timestamp, modelId }: Answer["response"] = {}) {
  return { id: id ?? randomUUID(), timestamp: timestamp ?? new Date(), modelId };
}

/** Returns a whole answer, without the raw request and response, which may repeat the prompt. */
export async function generate({ model, request, download, write }: Call): Promise<Answer> {
  const { request: _, response, ...answer } = await model.doGenerate(request);
  const content = await Promise.all(answer.content.map((part) => withData(part, download)));
  for (const part of content) if (part.type === "text") await write(part.text);
  return { ...answer, content, response: metadataOf(response) };
}

/** Returns one part for two, if the second only adds text to the first. */
function joined(first: Part | undefined, second: Part): Part | undefined {
  if (!first || !("delta" in first && "delta" in second)) return undefined;
  const continues = first.type === second.type && first.id === second.id;
  if (!continues || first.providerMetadata || second.providerMetadata) return undefined;
  return { ...first, delta: first.delta + second.delta };
}

/** Returns the parts of a streamed answer, and writes its text while it arrives. */
export async function collect({ model, request, download, write }: Call): Promise<Part[]> {
  const parts: Part[] = [];
  let characters = 0;
  /** The first half of a surrogate pair, which waits for the second. */
  let half = "";
  for await (const part of (await model.doStream(request)).stream) {
    if (part.type === "error") throw part.error;
    if (part.type === "ping") continue;
    if (part.type === "text-delta") {
      const text = half + part.delta;
      half = /[\ud800-\udbff]$/.test(text) ? text.slice(-1) : "";
      await write(text.slice(0, text.length - half.length));
    }
    const both = joined(parts.at(-1), part);
    if (both) parts.pop();
    parts.push(both ?? (await withData(part, download)));
    characters += ("delta" in part ? part.delta.length : 0) + (both ? 0 : PART_CHARACTERS);
    if (characters > CHARACTERS_MAX) {
      throw new NonRetryable("the model's answer has more than 4 MiB; set maxOutputTokens");
    }
  }
  if (!parts.some((part) => part.type === "finish")) {
    throw new Error("the model's stream has ended before its answer");
  }
  await write(half);
  // The provider's own metadata comes later, and replaces this.
  const start = parts[0]?.type === "stream-start" ? 1 : 0;
  return parts.toSpliced(start, 0, { type: "response-metadata", ...metadataOf() });
}
