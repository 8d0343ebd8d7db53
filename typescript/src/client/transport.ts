/** How a request of the HTTP API reaches an engine: over the network, or through a host's pipe. */

import http from "node:http";
import https from "node:https";
import { setImmediate as nextTurn, setTimeout as sleep } from "node:timers/promises";
import { ConfigError, EngineError, OutcomeUnknown } from "../errors.js";
import { parseJson } from "../values.js";

export interface Request {
  method: string;
  /** The path below `/api/v1`, with its query. */
  path: string;
  headers: Record<string, string>;
  /** JSON, if the request has a body. */
  body?: unknown;
  signal?: AbortSignal | undefined;
  /** After how long a silence the next replica gets the request. */
  silenceMs?: number;
}

export interface Response {
  status: number;
  /** The parsed JSON, or the text if it is no JSON. */
  body: unknown;
}

export interface Transport {
  /** Returns the whole answer to a request. */
  send(request: Request): Promise<Response>;
  /** Returns an answer whose body arrives in pieces. The body may end early. */
  open(request: Request): Promise<{ status: number; body: AsyncIterable<string> }>;
}

/** Where the HTTP API is. */
export interface HttpOptions {
  /** The address of the API, or one for each replica. The default is `http://127.0.0.1:7118`. */
  url?: string | readonly string[];
  /** The token, if the API needs one. */
  token?: string;
  /** For how many seconds a call is repeated while no engine can serve it. The default is 30. */
  retrySeconds?: number;
}

const UNAVAILABLE = new Set([502, 503, 504]);
/** No route waits longer than a minute for this client, so a longer silence is a lost peer. */
export const SILENCE_MAX_MS = 90_000;
const BACKOFF_MAX_MS = 1000;

/** Sends each request to one replica after the other, until one serves it. */
export class HttpTransport implements Transport {
  readonly #urls: URL[];
  readonly #headers: Record<string, string>;
  readonly #retryMs: number;
  #current = 0;

  constructor({ url = "http://127.0.0.1:7118", token, retrySeconds = 30 }: HttpOptions) {
    const urls = typeof url === "string" ? [url] : url;
    if (urls.length === 0 || !urls.every((one) => /^https?:\/\//i.test(one) && URL.canParse(one))) {
      throw new ConfigError("url must be an address such as http://127.0.0.1:7118");
    }
    this.#urls = urls.map((one) => new URL(one));
    this.#headers = token ? { authorization: `Bearer ${token.trim()}` } : {};
    this.#retryMs = retrySeconds * 1000;
  }

  /** If `check` throws, the answer counts as a broken connection. */
  send(request: Request, check?: (response: Response) => void): Promise<Response> {
    return this.#repeat(request, async (answer) => {
      let text = "";
      for await (const chunk of answer) text += chunk;
      const body = bodyOf(text);
      check?.({ status: answer.statusCode ?? 0, body });
      return body;
    });
  }

  open(request: Request): Promise<{ status: number; body: AsyncIterable<string> }> {
    return this.#repeat(request, async (answer) => untilBroken(answer));
  }

  async #repeat<T>(request: Request, read: (answer: http.IncomingMessage) => Promise<T>) {
    let deadline: number | undefined;
    let mayHaveArrived = false;
    for (let pauseMs = 25; ; pauseMs = Math.min(2 * pauseMs, BACKOFF_MAX_MS)) {
      const index = this.#current;
      const url = this.#urls[index] as URL;
      const isLast = deadline !== undefined ? performance.now() >= deadline : this.#retryMs === 0;
      try {
        const answer = await this.#request(url, request);
        const status = answer.statusCode ?? 0;
        if (!UNAVAILABLE.has(status) || (isLast && !mayHaveArrived)) {
          return { status, body: await read(answer) };
        }
        answer.resume();
        if (isLast) throw new Error(`status ${status}`);
        mayHaveArrived ||= status !== 503 && request.method !== "GET";
      } catch (cause) {
        request.signal?.throwIfAborted();
        const { code, message } = cause as NodeJS.ErrnoException;
        mayHaveArrived ||= code !== "ECONNREFUSED" && request.method !== "GET";
        if (isLast) {
          const text = `no engine answers at ${url.origin} (${code ?? message})`;
          throw mayHaveArrived
            ? new OutcomeUnknown(`${text}; the call may have taken effect`, { cause })
            : new EngineError(`${text}; check that it runs and serves the HTTP API`, { cause });
        }
      }
      deadline ??= performance.now() + this.#retryMs;
      this.#current = (index + 1) % this.#urls.length;
      await sleep(pauseMs);
    }
  }

  /** This does not use `fetch`, which would resolve a run's ID such as `..` as a path. */
  #request(url: URL, { method, path, headers, body, signal, silenceMs }: Request) {
    return new Promise<http.IncomingMessage>((resolve, reject) => {
      const options = {
        method,
        path: `${url.pathname.replace(/(\/api\/v1)?\/*$/, "")}/api/v1${path}`,
        headers: { "content-type": "application/json", ...this.#headers, ...headers },
        timeout: silenceMs ?? SILENCE_MAX_MS,
        signal,
      };
      const sent = (url.protocol === "https:" ? https : http).request(url, options, (answer) =>
        resolve(answer.setEncoding("utf8")),
      );
      sent.on("socket", (socket) => {
        // After a function has blocked the event loop, timers fire before a waiting answer is read.
        const onTimeout = async () => {
          const { bytesRead } = socket;
          await nextTurn();
          if (socket.bytesRead === bytesRead) sent.destroy(new Error("no answer in time"));
        };
        socket.on("timeout", onTimeout);
        sent.once("close", () => socket.off("timeout", onTimeout));
      });
      sent.on("error", reject).end(body === undefined ? undefined : JSON.stringify(body));
    });
  }
}

/** Returns the JSON of a body, or its text if a proxy or another server has sent no JSON. */
export function bodyOf(text: string): unknown {
  try {
    return parseJson(text);
  } catch {
    return text;
  }
}

async function* untilBroken(answer: http.IncomingMessage): AsyncGenerator<string> {
  try {
    yield* answer;
  } catch {
    // The reader asks again from its last event, and that request reports a lasting error.
  }
}
