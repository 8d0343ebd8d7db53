/** How a request of the HTTP API reaches an engine: over the network, or through a host's pipe. */

import http from "node:http";
import https from "node:https";
import { printOnce } from "../diagnostics.js";
import { ConfigError, EngineError, OutcomeUnknown } from "../errors.js";
import { LOSSY_VALUE, type LossReporter } from "../losses.js";
import { nextTurn, now, sleep } from "../timers.js";
import { parseJson } from "../values.js";
import { userTokenFor } from "./user-token.js";

export interface Request {
  method: string;
  /** The path below `/api/v1`, with its query. */
  path: string;
  headers: Record<string, string>;
  /** JSON, if the request has a body. */
  body?: unknown;
  signal?: AbortSignal | undefined;
  /** Whether the query has the parameter `wait`, and the engine may be silent for that time. */
  waits?: boolean | undefined;
  /** After how long a silence the next replica gets the request. */
  silenceMs?: number;
}

export interface Response {
  status: number;
  /** The parsed JSON, or the text if it is no JSON. */
  body: unknown;
}

export interface Transport extends LossReporter {
  /** Returns the whole answer to a request. */
  send(request: Request): Promise<Response>;
  /** Returns an answer whose body arrives in pieces. The body may end early. */
  open(request: Request): Promise<{ status: number; body: AsyncIterable<string> }>;
}

/** Where the HTTP API is. */
export interface HttpOptions {
  /** The address of the API, or one for each replica. The default is `http://127.0.0.1:7118`. */
  url?: string | readonly string[];
  /** The token. `fusee dev` needs none, and a step worker finds that of its own user. */
  token?: string;
  /** For how many seconds of each outage a call is repeated. The default is 30. */
  retrySeconds?: number;
}

const UNAVAILABLE = new Set([502, 503, 504]);
/** No route waits longer than a minute for this client, so a longer silence is a lost peer. */
export const SILENCE_MAX_MS = 90_000;
const BACKOFF_MAX_MS = 1000;
/** By default, nginx and most load balancers give up after a silence of 60 s. */
const LONG_WAIT = "45s";
const SHORT_WAIT = "1s";
/** After this time, the caller gets the engine's answer that an update has not ended yet. */
const WAITS_MAX_MS = 180_000;

/** Sends each request to one replica after the other, until one serves it. */
export class HttpTransport implements Transport {
  readonly #urls: URL[];
  readonly #headers: Record<string, string>;
  readonly #retryMs: number;
  readonly #findsToken: boolean;
  #current = 0;

  /** With `findsToken` and without a token, it sends the user's token to that user's engines. */
  constructor(
    { url = "http://127.0.0.1:7118", token, retrySeconds = 30 }: HttpOptions,
    findsToken = false,
  ) {
    this.#findsToken = findsToken && !token;
    const urls = typeof url === "string" ? [url] : url;
    if (urls.length === 0 || !urls.every((one) => /^https?:\/\//i.test(one) && URL.canParse(one))) {
      throw new ConfigError("url must be an address such as http://127.0.0.1:7118");
    }
    if (!(retrySeconds >= 0)) throw new ConfigError("retrySeconds must be a number, at least 0");
    this.#urls = urls.map((one) => new URL(one));
    this.#headers = token ? { authorization: `Bearer ${token.trim()}` } : {};
    this.#retryMs = retrySeconds * 1000;
  }

  /** It only warns, because a client over HTTP has no settings. */
  reportLoss(text: string): void {
    printOnce(LOSSY_VALUE, text);
  }

  /** If `check` throws, the answer counts as a broken connection. */
  send(request: Request, check?: (response: Response) => void): Promise<Response> {
    return this.#repeat(request, async (answer) => {
      const body = await wholeBodyOf(answer);
      check?.({ status: answer.statusCode ?? 0, body });
      return body;
    });
  }

  open(request: Request): Promise<{ status: number; body: AsyncIterable<string> }> {
    return this.#repeat(request, async (answer) => untilBroken(answer));
  }

  /**
   * Repeats a request until an engine serves it, or until one outage has lasted `retrySeconds`.
   *
   * A request that waits gets no answer for a long time, so its silence does not show that an
   * outage has ended. After each failure it therefore asks with a short wait, which does.
   */
  async #repeat<T>(request: Request, read: (answer: http.IncomingMessage) => Promise<T>) {
    const beganAt = now();
    let deadline: number | undefined;
    let mayHaveArrived = false;
    for (let pauseMs = 25; ; pauseMs = Math.min(2 * pauseMs, BACKOFF_MAX_MS)) {
      const index = this.#current;
      const url = this.#urls[index] as URL;
      const isLast = deadline !== undefined ? now() >= deadline : this.#retryMs === 0;
      try {
        const wait = deadline === undefined ? LONG_WAIT : SHORT_WAIT;
        const answer = await this.#request(url, withWait(request, wait));
        const status = answer.statusCode ?? 0;
        const mayBeEndOfWait = status === 504 && request.waits;
        if (!mayBeEndOfWait && (!UNAVAILABLE.has(status) || (isLast && !mayHaveArrived))) {
          return { status, body: await read(answer) };
        }
        mayHaveArrived ||= status !== 503 && request.method !== "GET";
        const body = mayBeEndOfWait ? await wholeBodyOf(answer) : void answer.resume();
        if (Object(body).error?.type === "OutcomeUnknown") {
          if (now() - beganAt >= WAITS_MAX_MS) return { status, body: body as T };
          deadline = undefined;
          await sleep(pauseMs, request.signal);
          continue;
        }
        if (isLast) throw new Error(`status ${status}`);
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
      deadline ??= now() + this.#retryMs;
      this.#current = (index + 1) % this.#urls.length;
      await sleep(pauseMs, request.signal);
    }
  }

  /** This does not use `fetch`, which would resolve a run's ID such as `..` as a path. */
  #request(url: URL, { method, path, headers, body, signal, silenceMs }: Request) {
    return new Promise<http.IncomingMessage>((resolve, reject) => {
      const options = {
        method,
        path: `${url.pathname.replace(/(\/api\/v1)?\/*$/, "")}/api/v1${path}`,
        headers: {
          "content-type": "application/json",
          "fusee-sdk": "typescript",
          ...this.#headers,
          ...headers,
        },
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
      const text = body === undefined ? undefined : JSON.stringify(body);
      sent.on("error", reject);
      if (!this.#findsToken) return void sent.end(text);
      sent.once("socket", (socket) => {
        const send = () => {
          const token = userTokenFor(socket);
          if (token) sent.setHeader("authorization", `Bearer ${token}`);
          sent.end(text);
        };
        if (socket.connecting) socket.once("connect", send);
        else send();
      });
    });
  }
}

function withWait(request: Request, wait: string): Request {
  if (!request.waits) return request;
  return { ...request, path: request.path.replace(/(?<=[?&]wait=)[^&]*/, wait) };
}

async function wholeBodyOf(answer: http.IncomingMessage): Promise<unknown> {
  let text = "";
  for await (const chunk of answer) text += chunk;
  return bodyOf(text);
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
