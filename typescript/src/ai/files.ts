/** Downloads the files that the AI SDK would otherwise download in workflow code. */

import type { Model, Request } from "./types.js";

/** Fetches one file. The AI SDK's `createDownload` returns such a function. */
export type Download = (file: {
  url: URL;
  abortSignal?: AbortSignal;
}) => PromiseLike<{ data: Uint8Array; mediaType: string | undefined }>;

/** The fields by which a part may refer to a file, in versions 6 and 7 of the AI SDK. */
interface Reference {
  type: string;
  mediaType?: string;
  /** A URL in version 6, and `{ type: "url", url }` in version 7. */
  data?: unknown;
  /** Only in a tool's result in version 6. */
  url?: string;
  output?: { type: string; value?: unknown };
}

/** A model with this list makes the AI SDK leave every URL to it. */
export const ALL_URLS = { "*": [/^/] };

function urlOf({ type, data, url }: Reference): URL | undefined {
  if (type === "image-url" || type === "file-url") return new URL(url as string);
  const found = type === "file" || type === "reasoning-file" ? (Object(data).url ?? data) : null;
  return found instanceof URL ? found : undefined;
}

function takes(supported: Record<string, RegExp[]>, mediaType: string, url: URL): boolean {
  const type = mediaType.toLowerCase().replace(/^[^/]*$/, "$&/*");
  return Object.entries(supported).some(
    ([key, patterns]) =>
      ["*", "*/*", type, type.replace(/\/.*/, "/*")].includes(key.toLowerCase()) &&
      patterns.some((pattern) => url.href.search(pattern) >= 0),
  );
}

/** Returns a part with the data of its file, unless the file's URL is a supported one. */
export async function withData<Part extends object>(
  given: Part,
  download: Download,
  supported: Record<string, RegExp[]> = {},
): Promise<Part> {
  const part = given as Part & Reference;
  if (part.type === "tool-result" && part.output?.type === "content") {
    const items = (part.output.value as object[]).map((one) => withData(one, download, supported));
    return { ...part, output: { ...part.output, value: await Promise.all(items) } };
  }
  const url = urlOf(part);
  const declared = part.mediaType ?? (part.type === "image-url" ? "image/*" : "");
  if (!url || takes(supported, declared, url)) return part;
  const { data, mediaType: served } = await download({ url });
  const mediaType =
    (/\/[^*]/.test(declared) ? declared : served) || declared || "application/octet-stream";
  if (part.url === undefined) {
    return { ...part, mediaType, data: part.data instanceof URL ? data : { type: "data", data } };
  }
  const type = part.type.replace("url", "data");
  return { ...part, type, mediaType, url: undefined, data: Buffer.from(data).toString("base64") };
}

/** Returns a prompt with the data of each file that the model cannot fetch itself. */
export async function withFiles(
  prompt: Request["prompt"],
  model: Model,
  download: Download,
): Promise<Request["prompt"]> {
  const supported = await model.supportedUrls;
  const messages = prompt.map(async (message) => {
    if (message.role === "system") return message;
    const parts = message.content.map((part) =>
      // The AI SDK does not download the files of the model's own earlier answers.
      message.role === "assistant" && part.type !== "tool-result"
        ? part
        : withData(part, download, supported),
    );
    return { ...message, content: await Promise.all(parts) } as typeof message;
  });
  return Promise.all(messages);
}
