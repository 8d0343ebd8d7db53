/** The handlers of a run's signals, updates and queries. */

import { failureOf } from "../failures.js";
import type { Command, Event } from "../host/protocol.js";
import { checkReceived, type Schema } from "../schema.js";
import { decode, encode, type Json } from "../values.js";
import { bound, places } from "./async-context.js";
import type { Execution } from "./execution.js";
import { warnOnce } from "./log.js";
import { Scope } from "./scopes.js";

type Handler = (value: unknown) => unknown;
type Kind = "signal" | "update";

/** A signal, a query or an update. `isPlain` says that the code has given only its name. */
export interface Message {
  name: string;
  schema?: Schema<unknown> | undefined;
  isPlain?: boolean;
}

export class Handlers {
  /** How many handlers of each kind have begun and not ended. */
  readonly running = { signal: 0, update: 0 };
  readonly #execution: Execution;
  /** By kind and name. */
  readonly #codes = new Map<string, (scope: Scope, value: unknown) => unknown>();
  readonly #scopes = new Map<number, Scope>();

  constructor(execution: Execution) {
    this.#execution = execution;
  }

  #set(kind: Kind | "query" | "validate", name: string, code: Handler): void {
    const call = (scope: Scope, value: unknown) => places.run(scope, code, value);
    this.#codes.set(`${kind} ${name}`, bound(call));
  }

  onSignal({ name, schema }: Message, handle: Handler): void {
    const [execution, where] = [this.#execution, `the input of signal ${name}`];
    const { schemas } = execution;
    execution.command({ type: "on_signal", name, schema: schemas.numberOf(schema, where) });
    this.#set("signal", name, (value) => handle(schemas.received(schema, value, where)));
  }

  onQuery({ name, schema }: Message, handle: Handler): void {
    const where = `the input of query ${name}`;
    this.#execution.command({ type: "on_query", name });
    this.#set("query", name, (value) => handle(checkReceived(schema, value, where)));
  }

  onUpdate({ name, schema, isPlain }: Message, handle: Handler, validate?: Handler): void {
    const [execution, where] = [this.#execution, `the input of update ${name}`];
    execution.command({ type: "on_update", name, validates: !!(validate || schema) });
    this.#set("update", name, (value) => handle(execution.schemas.received(schema, value, where)));
    this.#set("validate", name, (value) => {
      const input = checkReceived(schema, value, where);
      const verdict = validate?.(input);
      if (isPlain && typeof verdict === "string") throw new Error(verdict);
      if (typeof verdict === "string" || verdict === false) {
        const text = () =>
          `accepts the update ${name}, although its validator has returned` +
          ` ${verdict === false ? "false" : "a string"}; throw an error to refuse an update`;
        warnOnce(execution, `validator of ${name}`, text);
      }
      return verdict;
    });
  }

  /** Runs the handler of a signal or an update, and reports its end. */
  async run({ type, name, value, handler }: Extract<Event, { handler: number; name: string }>) {
    const scope = new Scope(this.#execution);
    this.#scopes.set(handler, scope);
    this.running[type]++;
    let outcome: object;
    try {
      const result = await this.#codes.get(`${type} ${name}`)?.(scope, decode(value ?? null));
      outcome = type === "update" ? { value: encode(result, "result") } : {};
    } catch (thrown) {
      outcome = scope.hasCancelled(thrown) ? { cancelled: true } : { error: failureOf(thrown) };
    }
    this.running[type]--;
    this.#scopes.delete(handler);
    const end: Command = { type: "handled", handler, ...outcome };
    this.#execution.add(end, `the end of the handler of ${name}`);
  }

  /** Whether the caller is a handler, outside any race, map or shield. */
  get isCaller(): boolean {
    return [...this.#scopes.values()].includes(this.#execution.scopes.current);
  }

  cancel(handler: number, reason: string | undefined): void {
    this.#scopes.get(handler)?.cancel(reason);
  }

  /** Returns the answer of a query's handler, or null if a validator accepts its update. */
  read(type: "query" | "validate", name: string, value: Json | undefined): Json {
    const execution = this.#execution;
    const code = this.#codes.get(`${type} ${name}`);
    const result = execution.readOnly(() => code?.(execution.scopes.main, decode(value ?? null)));
    return type === "query" ? encode(result, "result") : null;
  }
}
