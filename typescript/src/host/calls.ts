/** Requests of the HTTP API that travel through the host's pipe. */

import type { Request, Response, Transport } from "../client/transport.js";
import { type Deferred, deferred } from "../deferred.js";
import type { LossReporter } from "../losses.js";
import type { Json } from "../values.js";
import type { CallNews, ProgramMessage, Question } from "./protocol.js";

interface OpenCall {
  message: Question;
  signal: AbortSignal | undefined;
  reply: Deferred<Response & { more: boolean }>;
  /** The parts of an event stream that the reader has not taken. */
  chunks: string[];
  unread: number;
  isDone: boolean;
  wake?: () => void;
}

/** Beyond this, a slow reader's response ends, and the reader asks again from its last event. */
const UNREAD_CHARACTERS_MAX = 8_000_000;

export class Calls implements Transport {
  /** While a signal ends the process, calls stay open, so that no error of theirs ends it first. */
  isInterrupted = false;
  /** Counts the calls and the parts of their answers. */
  traffic = 0;
  readonly #send: (message: ProgramMessage) => void;
  readonly #losses: LossReporter;
  readonly #open = new Map<number, OpenCall>();
  #lastId = 0;
  #error: Error | undefined;

  constructor(send: (message: ProgramMessage) => void, losses: LossReporter) {
    this.#send = send;
    this.#losses = losses;
  }

  reportLoss(text: string): void {
    this.#losses.reportLoss(text);
  }

  /** The calls that have no complete answer yet. */
  get questions(): Pick<OpenCall, "message" | "signal">[] {
    return [...this.#open.values()];
  }

  send(request: Request): Promise<Response> {
    // A start and a result have messages of their own, which cost the host less than a `call`.
    const direct = startOf(request) ?? resultOf(request);
    return this.ask(direct ?? messageOf(request), request.signal);
  }

  /** Sends a message that the host answers with one `reply`. */
  async ask(message: Question, signal?: AbortSignal): Promise<Response> {
    const { call, end } = this.#begin(message, signal);
    try {
      return await call.reply.promise;
    } finally {
      end();
    }
  }

  async open(request: Request): Promise<{ status: number; body: AsyncIterable<string> }> {
    const { call, end } = this.#begin(messageOf(request), request.signal);
    const { status, body, more } = await call.reply.promise.catch((error) => {
      end();
      throw error;
    });
    async function* chunks(): AsyncGenerator<string> {
      try {
        if (!more) yield JSON.stringify(body);
        while (call.chunks.length > 0 || !call.isDone) {
          call.unread = 0;
          if (call.chunks.length > 0) yield call.chunks.splice(0).join("");
          else await new Promise<void>((resolve) => Object.assign(call, { wake: resolve }));
        }
      } finally {
        end();
      }
    }
    return { status, body: chunks() };
  }

  #begin(message: Question, signal?: AbortSignal): { call: OpenCall; end: () => void } {
    signal?.throwIfAborted();
    if (this.#error) throw this.#error;
    this.traffic++;
    const id = ++this.#lastId;
    this.#send({ ...message, id });
    const call: OpenCall = {
      message,
      signal,
      reply: deferred(),
      chunks: [],
      unread: 0,
      isDone: false,
    };
    this.#open.set(id, call);
    const end = () => {
      signal?.removeEventListener("abort", end);
      if (signal?.aborted) call.reply.reject(signal.reason);
      this.#abort(id);
    };
    signal?.addEventListener("abort", end);
    return { call, end };
  }

  #abort(id: number): void {
    if (this.#open.has(id)) this.#send({ type: "abort", id });
    this.#forget(id);
  }

  #forget(id: number): void {
    const call = this.#open.get(id);
    if (!call) return;
    this.#open.delete(id);
    call.isDone = true;
    call.wake?.();
  }

  receive(news: CallNews): void {
    const call = this.#open.get(news.id);
    if (!call) return;
    this.traffic++;
    if (news.type === "reply") {
      if (this.isInterrupted && news.status >= 500) return;
      const { status, more = false, body = null } = news;
      call.reply.resolve({ status, more, body });
      if (!more) this.#forget(news.id);
    } else if (news.done) {
      this.#forget(news.id);
    } else if (news.text) {
      call.chunks.push(news.text);
      call.unread += news.text.length;
      call.wake?.();
      if (call.unread > UNREAD_CHARACTERS_MAX) this.#abort(news.id);
    }
  }

  /** Fails the open calls and all later ones. */
  fail(error: Error): void {
    if (this.isInterrupted) return;
    this.#error = error;
    for (const [id, call] of this.#open) {
      call.reply.reject(error);
      this.#forget(id);
    }
  }
}

function messageOf({ method, path, headers, body }: Request): Question {
  return { type: "call", method, path, headers, body: body as Json };
}

const isText = (given: unknown): given is string => typeof given === "string";

/** Returns the message `start`, if a request is a start with one input at most and no options. */
function startOf({ method, path, headers, body }: Request): Question | undefined {
  if (method !== "POST" || path !== "/runs") return undefined;
  const { id, workflow, version, input = {}, ...options } = body as Record<string, unknown>;
  if (!isText(id) || !isText(workflow) || !(version === undefined || isText(version))) return;
  if (typeof input !== "object" || input === null || Array.isArray(input)) return undefined;
  const { input: value, ...others } = input as Record<string, Json>;
  if (Object.values({ ...options, ...others }).some((one) => one !== undefined)) return undefined;
  const { "idempotency-key": key, ...trace } = headers;
  if (key?.includes('"')) return undefined; // The route strips quotes from a key.
  return { type: "start", workflow, workflow_id: id, version, input: value, key, trace };
}

const RESULT_PATH = /^\/runs\/([^/?]+)\/result\?(?:run=([1-9]\d{0,8})&)?wait=\w+$/;

/** Returns the message `result` for a wait, which its caller would repeat until the run ends. */
function resultOf({ method, path, waits }: Request): Question | undefined {
  const [, id, ordinal] = (method === "GET" && waits && RESULT_PATH.exec(path)) || [];
  if (id === undefined) return undefined;
  const workflow_id = decodeURIComponent(id);
  return { type: "result", workflow_id, ordinal: ordinal ? Number(ordinal) : undefined };
}
