/** The messages that the host sends. docs/host-protocol.md specifies them. */

import type { Failure } from "../failures.js";
import type { AttemptCall } from "../steps/attempt.js";
import type { Json } from "../values.js";

export const PROTOCOL = 1;
export const MESSAGE_BYTES_MAX = 64 * 1024 * 1024;

export interface Begin {
  type: "begin";
  id: string;
  ordinal: number;
  workflow: string;
  version: string;
  input?: Json;
  format_level?: number;
  headers?: Record<string, string>;
  recorded?: { now?: number[]; random?: number[]; uuid?: string[] };
}

export type Event =
  | Begin
  | { type: "result"; id: number; value?: Json; error?: Failure; timed_out?: boolean }
  | { type: "cancel"; reason?: string }
  | { type: "signal" | "update"; name: string; value?: Json; handler: number }
  | { type: "cancel_handler"; handler: number; reason?: string }
  | { type: "query" | "validate"; name: string; value?: Json }
  | Check;

/** Asks whether a value fits the schema of a workflow or, in a run, of a signal. */
export interface Check {
  type: "check";
  schema: number;
  value?: Json;
}

/** What a schema has done with the value of an event. */
export type Effect = "none" | "order" | "value" | "refusal";

export interface Turn {
  type: "turn";
  run: number;
  now: number;
  replaying?: boolean;
  patches?: string[] | null;
  should_continue?: boolean;
  event: Event & { effect?: Effect };
}

export interface AttemptMessage extends AttemptCall {
  type: "attempt";
  token: number;
  run: number;
  id: number;
  input?: Json;
  until?: number | null;
  /** The time of the attempt's start, if the turn of its result may be taken early. */
  early?: number;
}

export type AttemptNews =
  { type: "stop" | "closing"; token: number } | { type: "written"; token: number; error?: Failure };

export type CallNews =
  | { type: "reply"; id: number; status: number; body?: Json; more?: boolean }
  | { type: "chunk"; id: number; text?: string; done?: boolean };

export interface Replayed {
  type: "replayed";
  same: number;
  without_code: string[];
  different: Record<string, string>;
  changed_inputs?: Record<string, string>;
}

export type Incoming =
  | { type: "hello"; protocol: number; version: string }
  | { type: "opened" | "closed" }
  | { type: "fatal"; error: Failure }
  | { type: "evict"; run: number }
  | Turn
  | AttemptMessage
  | AttemptNews
  | CallNews
  | Replayed;

/** A message to the host, or a command in one. */
export interface Outgoing {
  type: string;
  [field: string]: unknown;
}
