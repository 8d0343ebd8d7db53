/** Calls of the HTTP API: their paths, their JSON in both directions, and their errors. */

import { randomUUID } from "node:crypto";
import { EngineError, PayloadTooLarge } from "../errors.js";
import { errorOfApi, type FailureInfo } from "../failures.js";
import { DICTIONARY_FIELDS } from "../generated/reports.js";
import { traceHeaders } from "../tracing.js";
import { parseJson } from "../values.js";
import { bodyOf, type Request, type Response, type Transport } from "./transport.js";

export interface Call {
  query?: Record<string, string | number | boolean | undefined>;
  /** Whether the route waits for something. A longer wait than the engine's is a series of calls. */
  waits?: boolean;
  body?: unknown;
  headers?: Record<string, string>;
  /** Makes the call safe to repeat. A POST without one gets a new key. */
  key?: string | undefined;
  signal?: AbortSignal | undefined;
}

interface ErrorAnswer {
  error?: { type?: string; message: string };
  cause?: FailureInfo;
}

/** How long one request waits. Over HTTP, the transport chooses shorter times. */
export const WAIT = "1m";

/** A template for a path, which percent-encodes the names in it. */
export function path(parts: TemplateStringsArray, ...names: string[]): string {
  for (const name of names) {
    if (typeof name !== "string" || name === "") {
      throw new TypeError(`an ID or a name must be a string that is not empty, not ${name}`);
    }
  }
  return String.raw(parts, ...names.map(encodeURIComponent));
}

export class Api {
  constructor(readonly transport: Transport) {}

  /** Returns the JSON of a successful answer, or throws the engine's error. */
  async call<T>(method: string, route: string, call: Call = {}): Promise<T> {
    return jsonOf(await this.transport.send(requestOf(method, route, call))) as T;
  }

  /** Like `call`, for an answer that describes something: its fields get JavaScript's names. */
  async report<T>(method: string, route: string, call: Call = {}): Promise<T> {
    return camelCased(await this.call(method, route, call)) as T;
  }

  /** Yields the server-sent events of one response. */
  async *events(route: string, call: Call): AsyncGenerator<{ event: string; data: unknown }> {
    const { status, body } = await this.transport.open(requestOf("GET", route, call));
    let text = "";
    for await (const chunk of body) {
      text += chunk;
      if (status !== 200) continue;
      const blocks = text.split("\n\n");
      text = blocks.pop() ?? "";
      for (const block of blocks) {
        const lines = block.split("\n");
        const [event, data] = ["event: ", "data: "].map((name) =>
          lines.find((line) => line.startsWith(name))?.slice(name.length),
        );
        if (event && data) yield { event, data: parseJson(data) };
      }
    }
    if (status !== 200) jsonOf({ status, body: bodyOf(text) });
  }
}

/** An ID from a database or a request is often a number. */
function keyOf(given: unknown): string {
  const key = String(given);
  if (/^[!-~]([ -~]*[!-~])?$/.test(key) && (key === given || !key.startsWith("[object ")))
    return key;
  throw new TypeError(`the ID of a call must be printable ASCII, not ${JSON.stringify(key)}`);
}

function requestOf(
  method: string,
  route: string,
  { query = {}, waits, body, headers, key: given, signal }: Call,
): Request {
  const key = given === undefined || given === null ? undefined : keyOf(given);
  const parameters = Object.entries(waits ? { ...query, wait: WAIT } : query)
    .filter(([, value]) => value !== undefined)
    .map(([name, value]) => `${name}=${encodeURIComponent(String(value))}`);
  return {
    method,
    path: parameters.length > 0 ? `${route}?${parameters.join("&")}` : route,
    headers:
      method === "POST"
        ? { ...traceHeaders(), ...headers, "idempotency-key": key ?? `generated-${randomUUID()}` }
        : {},
    waits,
    body,
    signal,
  };
}

/** Returns the JSON of a successful answer, or throws the engine's error. */
export function jsonOf({ status, body }: Response): unknown {
  if (status < 300 && typeof body === "object") return body;
  const { error, cause } = (body ?? {}) as ErrorAnswer;
  if (status === 413) throw new PayloadTooLarge(error?.message ?? "the request is too large");
  if (error?.type) throw errorOfApi({ type: error.type, message: error.message }, cause);
  const said = JSON.stringify(body).slice(0, 200);
  throw new EngineError(`the answer with status ${status} is not from Fusee: ${said}`);
}

/** The fields whose keys are the user's. */
const DICTIONARIES = new Set<string>(DICTIONARY_FIELDS);

function camelCased(json: unknown): unknown {
  if (typeof json !== "object" || json === null) return json;
  if (Array.isArray(json)) return json.map(camelCased);
  return Object.fromEntries(
    Object.entries(json).map(([name, value]) => [
      name.replace(/_([a-z])/g, (_, small: string) => small.toUpperCase()),
      DICTIONARIES.has(name) ? value : camelCased(value),
    ]),
  );
}
