/** The handlers of a run's signals, updates and queries. */

import { failureOf } from "../failures.js";
import type { Command, Event } from "../host/protocol.js";
import { checkReceived, type Schema } from "../schema.js";
import { decode, encode, type Json } from "../values.js";
import { bound, places } from "./async-context.js";
import type { Execution } from "./execution.js";
import { Scope } from "./scopes.js";

/** The patch that marks a run whose handlers keep the order of a workflow without `stopOnCancel`. */
const ORDER_PATCH = "fusee-handlers";
/** Every run below this format level has that order. */
const ORDER_LEVEL = 6;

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
  /** Whether the code has registered a handler of a signal or an update. */
  takesMessages = false;
  readonly #execution: Execution;
  /** By kind and name. */
  readonly #codes = new Map<string, (scope: Scope, value: unknown) => unknown>();
  readonly #scopes = new Map<number, Scope>();
  /** The kind of each running handler, oldest first. */
  readonly #kinds = new Map<Scope, Kind>();
  /** The ends that wait for a shield, because nothing else would keep the run open for it. */
  readonly #delayedEnds = new Map<Scope, Command>();
  #hasOrderPatch = false;

  constructor(execution: Execution) {
    this.#execution = execution;
  }

  #set(kind: Kind | "query" | "validate", name: string, code: Handler): void {
    const call = (scope: Scope, value: unknown) => places.run(scope, code, value);
    this.takesMessages ||= kind !== "query";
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

  onUpdate({ name, schema }: Message, handle: Handler, validate?: Handler): void {
    const [execution, where] = [this.#execution, `the input of update ${name}`];
    execution.command({ type: "on_update", name, validates: !!(validate || schema) });
    this.#set("update", name, (value) => handle(execution.schemas.received(schema, value, where)));
    this.#set("validate", name, (value) => {
      const input = checkReceived(schema, value, where);
      const verdict = validate?.(input);
      if (typeof verdict === "string") throw new Error(verdict);
      if (verdict === false) throw new Error(`the validator of update ${name} has returned false`);
      return verdict;
    });
  }

  /** Runs the handler of a signal or an update, and reports its end. */
  async run({ type, name, value, handler }: Extract<Event, { handler: number; name: string }>) {
    const scope = new Scope(this.#execution);
    this.#scopes.set(handler, scope);
    this.#kinds.set(scope, type);
    this.running[type]++;
    let outcome: object;
    try {
      const result = await this.#codes.get(`${type} ${name}`)?.(scope, decode(value ?? null));
      outcome = type === "update" ? { value: encode(result, "result", this.#execution) } : {};
    } catch (thrown) {
      if (this.#execution.holdsFor(thrown)) return;
      const stop = type === "signal" && this.#execution.scopes.stopOf(scope);
      outcome =
        scope.hasCancelled(thrown) || (stop && thrown === stop)
          ? { cancelled: true }
          : { error: failureOf(thrown) };
    }
    this.running[type]--;
    this.#scopes.delete(handler);
    this.#kinds.delete(scope);
    const end: Command = { type: "handled", handler, ...outcome };
    const execution = this.#execution;
    if (scope.cancellation && scope.waits.size > 0) {
      const text = () =>
        `ends the cancelled handler of ${name} while one of its branches still cleans up, and does not` +
        " wait for that branch; put the cleanup into ctx.shield";
      execution.warn("cancelled-tasks", text, name);
    }
    if (execution.hasEnded && execution.scopes.shieldsHandler(scope) && this.followProtocol()) {
      this.#delayedEnds.set(scope, end);
    } else {
      execution.add(end, `the end of the handler of ${name}`);
    }
  }

  /** Reports the end of each handler whose last shield has finished. */
  reportDelayedEnds(): void {
    for (const [scope, end] of this.#delayedEnds) {
      if (this.#execution.scopes.shieldsHandler(scope)) continue;
      this.#delayedEnds.delete(scope);
      this.#execution.add(end, "the end of a handler");
    }
  }

  /** Returns whether a scope is that of a running handler. */
  isRunning(scope: Scope): boolean {
    return this.#kinds.has(scope);
  }

  /** Whether the caller is a handler, outside any race, map or shield. */
  get isCaller(): boolean {
    return this.isRunning(this.#execution.scopes.current);
  }

  /** Cancels a handler and the others of its kind, so that none goes on because another has ended. */
  cancel(handler: number, reason: string | undefined): void {
    const scope = this.#scopes.get(handler);
    const kind = scope && this.#kinds.get(scope);
    if (!kind) return;
    if (scope.cancellation && this.followProtocol()) return;
    if (this.running[kind] === 1 || !this.followProtocol()) {
      scope.cancel(reason);
      return;
    }
    for (const [other, otherKind] of this.#kinds) {
      if (otherKind === kind && !other.cancellation) other.cancel(reason);
    }
  }

  /**
   * Returns whether the handlers end in the order of docs/contribute/host-protocol.md, which is Python's.
   *
   * A workflow without `stopOnCancel` may rely on another order: a handler's shield delays its end,
   * and handlers are cancelled one by one. Its run records that where it first matters, and so
   * replays as it ran after a deploy has added the option.
   */
  followProtocol(): boolean {
    const execution = this.#execution;
    const { begin, turn, workflow } = execution;
    if (this.#hasOrderPatch || begin.format_level < ORDER_LEVEL) return false;
    const hasOption = workflow.options.stopOnCancel !== undefined;
    if (hasOption && !turn.patches?.includes(ORDER_PATCH)) return true;
    this.#hasOrderPatch = execution.patchedAlone(ORDER_PATCH);
    return false;
  }

  /** Returns the answer of a query's handler, or null if a validator accepts its update. */
  read(type: "query" | "validate", name: string, value: Json | undefined): Json {
    const execution = this.#execution;
    const code = this.#codes.get(`${type} ${name}`);
    const result = execution.readOnly(() => code?.(execution.scopes.main, decode(value ?? null)));
    // A query cannot hold its run, so a loss that is an error fails it.
    return type === "query" ? encode(result, "result", execution.outsideTurns) : null;
  }
}
