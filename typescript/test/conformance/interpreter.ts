/** Executes a scenario's program as workflow code. conformance/README.md defines the instructions. */

import {
  type AnyWorkflow,
  CancelledError,
  type Child,
  type Context,
  query,
  RetriesExhausted,
  signal,
  step,
  update,
  WorkflowFailed,
} from "fusee";
import { type Fields, handOut, out, runStep } from "./steps.js";
import { convert } from "./values.js";

export class Doomed extends Error {
  override name = "Doomed";
}
export class Bug extends Error {
  override name = "Bug";
}

/** The result of an instruction that adds nothing to `seen`. */
const NOTHING = Symbol("nothing");

/** Returns options under the SDK's names, such as `readOnly` for `read_only`. */
export function optionsOf(options: Fields = {}): Fields {
  const camel = (name: string) => name.replace(/_(.)/g, (_, next) => next.toUpperCase());
  return Object.fromEntries(Object.entries(options).map(([name, value]) => [camel(name), value]));
}

/** Returns the name of an error's class, and those of its causes. */
export function namesOf(error: unknown): string {
  const hasCause = error instanceof RetriesExhausted || error instanceof WorkflowFailed;
  return hasCause && error.cause
    ? `${error.name} < ${namesOf(error.cause)}`
    : (error as Error).name;
}

/** The code that a `group` can cancel, together with the number and the input of its handler. */
class Branch {
  #controller = new AbortController();

  constructor(
    readonly number: number,
    readonly input: unknown,
  ) {}

  get signal(): AbortSignal {
    return this.#controller.signal;
  }

  /** Cancels the pending operations. Later ones work. */
  cancel(): void {
    const controller = this.#controller;
    this.#controller = new AbortController();
    controller.abort();
  }

  fork(): Branch {
    return new Branch(this.number, this.input);
  }
}

interface Waiter {
  number: number;
  rank: number;
  isReady(): boolean;
}

/** The state of one run while it executes its program. */
export class Interpreter {
  readonly #ctx: Context<unknown>;
  readonly #workflows: Map<string, AnyWorkflow>;
  readonly #seen: unknown[] = [];
  readonly #handles = new Map<string, { result: unknown; branch: Branch }>();
  readonly #waiting = new Set<Waiter>();
  #branches = 0;
  #end = (): unknown => this.#seen;

  constructor(ctx: Context<unknown>, workflows: Map<string, AnyWorkflow>) {
    this.#ctx = ctx;
    this.#workflows = workflows;
  }

  /** Executes the program of a run, and returns its result. */
  async main(program: Fields[], input: unknown): Promise<unknown> {
    await this.#execute(program, new Branch(0, input));
    return this.#end();
  }

  /** Executes instructions in order, and returns the last result. */
  async #execute(program: Fields[], branch: Branch): Promise<unknown> {
    let last: unknown = null;
    for (const it of program) {
      if ("rank" in it) await this.#takeTurn(it, branch);
      if ("as" in it) {
        const own = branch.fork();
        this.#handles.set(it.as, { result: this.#do(it, own), branch: own });
        continue;
      }
      let result = this.#do(it, branch);
      if (result instanceof Promise) result = await result;
      if (result === NOTHING) continue;
      last = result ?? null;
      this.#seen.push(last);
    }
    return last;
  }

  /** Waits until the code is at rest, and no instruction of a lower rank is ready. */
  async #takeTurn({ rank }: Fields, branch: Branch, isReady = () => true): Promise<void> {
    const waiter = { number: branch.number, rank, isReady };
    let calls = 0;
    const isNext = () => {
      const ready = [...this.#waiting].filter((one) => one.isReady());
      ready.sort((a, b) => a.number - b.number || a.rank - b.rank);
      return calls++ > 0 && ready[0] === waiter;
    };
    this.#waiting.add(waiter);
    try {
      await this.#ctx.condition(isNext, { signal: branch.signal });
    } finally {
      this.#waiting.delete(waiter);
    }
  }

  #value(value: unknown, branch: Branch): unknown {
    if (value === "$seen") return [...this.#seen];
    if (value === "$count") return this.#seen.length;
    return value === "$input" ? branch.input : value;
  }

  #id(it: Fields): string {
    return it.id.replace("@", this.#ctx.id.split("-")[0]);
  }

  #child(it: Fields): Child<unknown> {
    return this.#handles.get(it.child)?.result as Child<unknown>;
  }

  #do(it: Fields, branch: Branch): unknown {
    const ctx = this.#ctx;
    const input = this.#value(it.input, branch);
    const value = this.#value(it.value, branch);
    const options: Fields = { ...optionsOf(it.options), signal: branch.signal };
    const waiting = { timeout: it.timeout, signal: branch.signal };
    const parts = (): Promise<unknown>[] =>
      it.parts.map((part: Fields[]) => this.#execute(part, branch));
    const choose = (isTrue: boolean) =>
      this.#execute(isTrue ? it.then : it.else, branch).then(() => NOTHING);
    switch (it.do) {
      case "step": {
        options.limits &&= options.limits.map((limit: Fields) => ({ ...limit, key: ctx.id }));
        if (!("input" in it)) return ctx.step(`${it.name}`, (s) => runStep(it, null, s), options);
        const defined = step(it.name, (given: unknown, s) => runStep(it, given, s));
        return ctx.step(defined, input, options);
      }
      case "decode":
      case "encode":
        return convert(ctx, it);
      case "sleep": {
        const time = it.duration ?? new Date(it.until_ms);
        return it.name ? ctx.sleep(it.name, time, options) : ctx.sleep(time, options);
      }
      case "wait":
        return ctx
          .waitFor(signal<unknown>(it.signal), waiting)
          .then((got) => (got === undefined ? "timed out" : got));
      case "offer": {
        const deadline = ctx.sleep(it.duration);
        return this.#execute(it.body, branch)
          .then(() => ctx.race(() => [deadline, ctx.waitFor(signal<unknown>(it.signal))]))
          .then((got) => got ?? "expired");
      }
      case "condition": {
        const size = this.#seen.length + it.more;
        return ctx.condition(() => this.#seen.length >= size, waiting);
      }
      case "completion":
        return ctx.awaitCompletion(it.name, ({ token }, s) => handOut(it, token, s), options);
      case "child": {
        const defined = this.#workflows.get(it.workflow) as AnyWorkflow;
        return ctx.child(defined, this.#id(it), input, { version: "1", ...options });
      }
      case "started":
        return this.#child(it).started();
      case "send": {
        const target = it.child ? this.#child(it) : ctx.external(this.#id(it));
        return target.signal(signal<unknown>(it.signal), value);
      }
      case "cancel_run":
        return ctx.external(this.#id(it)).cancel(it.reason);
      case "await":
        return this.#await(it.handle, branch);
      case "outcome":
        return ctx.outcome(this.#handles.get(it.handle)?.result as Promise<unknown>);
      case "now":
        return `<${ctx.now().getTime()}>`;
      case "random":
        return `<${ctx.random() * 2 ** 53}>`;
      case "uuid":
        return `<${ctx.uuid()}>`;
      case "info":
        return [ctx.id, ctx.ordinal, ctx.headers, ctx.shouldContinueAsNew];
      case "note":
        return value;
      case "raise":
        throw it.holds ? new Bug("a bug") : new Doomed(it.message);
      case "if_input":
        return choose(branch.input === it.equals);
      case "patched":
        return choose(ctx.patched(it.name));
      case "try":
        return this.#try(it, branch);
      case "shield":
        return this.#shield(it, branch);
      case "all":
        return Promise.all(parts());
      case "race":
        return it.cancels ? ctx.race(parts) : Promise.race(parts());
      case "any":
        return Promise.any(parts());
      case "all_settled":
        return this.#allSettled(parts());
      case "group":
        return this.#group(it, branch);
      default:
        this.#doWithoutResult(it, branch);
        return NOTHING;
    }
  }

  #doWithoutResult(it: Fields, branch: Branch): void {
    const ctx = this.#ctx;
    const handle = (value: unknown) => {
      if (!it.is_silent) this.#seen.push(value);
      return this.#execute(it.body ?? [], new Branch(++this.#branches, value));
    };
    switch (it.do) {
      case "cancel":
        this.#handles.get(it.handle)?.branch.cancel();
        break;
      case "search":
        ctx.setSearch(it.attributes);
        break;
      case "write":
        ctx.write(out, this.#value(it.value, branch));
        break;
      case "status":
        ctx.setStatus(it.text);
        break;
      case "log":
        ctx.log.debug(it.text);
        break;
      case "patch_retired":
        ctx.patchRetired(it.name);
        break;
      case "defer_updates":
        ctx.deferUpdates();
        break;
      case "on_signal":
        ctx.onSignal(signal<unknown>(it.signal), handle);
        break;
      case "on_query":
        ctx.onQuery(query<unknown, unknown>(it.name), (value) => {
          if (value === "bad") throw new Doomed("a bad query");
          return [value, this.#seen];
        });
        break;
      case "on_update": {
        const validate = (value: unknown) => {
          if (value === it.rejects) throw new Doomed("a bad update");
        };
        const handlers = "rejects" in it ? { validate, handle } : { handle };
        ctx.onUpdate(update<unknown, unknown>(it.name), handlers);
        break;
      }
      case "return":
        this.#end = () => this.#value(it.value, branch);
        break;
      case "continue":
        this.#end = () => ctx.continueAsNew(this.#value(it.input, branch), { version: it.version });
        break;
      default:
        throw new TypeError(`there is no instruction ${it.do}`);
    }
  }

  /** While a branch awaits a handle, a cancellation of the branch reaches that operation. */
  async #await(name: string, { signal }: Branch): Promise<unknown> {
    const handle = this.#handles.get(name);
    const cancel = () => handle?.branch.cancel();
    signal.addEventListener("abort", cancel);
    try {
      return await handle?.result;
    } finally {
      signal.removeEventListener("abort", cancel);
    }
  }

  async #try(it: Fields, branch: Branch): Promise<unknown> {
    try {
      await this.#execute(it.body, branch);
    } catch (error) {
      if (error instanceof CancelledError && it.swallows === "errors") throw error;
      if ("rank" in it) await this.#takeTurn(it, branch);
      this.#seen.push(namesOf(error));
      await this.#execute(it.cleanup ?? [], branch);
      if (!it.swallows) throw error;
    }
    return NOTHING;
  }

  async #shield(it: Fields, branch: Branch): Promise<unknown> {
    const { signal } = branch;
    await this.#ctx.shield(() => this.#execute(it.body, branch.fork()));
    if (signal.aborted) throw new CancelledError("the group has cancelled this part");
    return NOTHING;
  }

  /** As in Python's `gather`, a cancellation of the run is thrown once all parts have ended. */
  async #allSettled(parts: Promise<unknown>[]): Promise<unknown> {
    const { signal } = this.#ctx;
    const wasCancelled = signal.aborted;
    const results = await Promise.allSettled(parts);
    if (!wasCancelled) signal.throwIfAborted();
    return results.map((one) => (one.status === "fulfilled" ? one.value : namesOf(one.reason)));
  }

  async #group(it: Fields, branch: Branch): Promise<unknown> {
    const parts = (it.parts as Fields[][]).map((program) => {
      const part = { branch: branch.fork(), hasEnded: false, error: undefined as unknown };
      this.#execute(program, part.branch)
        .catch((error) => {
          if (!(error instanceof CancelledError)) part.error = error;
        })
        .finally(() => {
          part.hasEnded = true;
        });
      return part;
    });
    const firstError = () => parts.find((part) => part.error)?.error;
    const haveEnded = () => parts.every((part) => part.hasEnded);
    const isDecided = () =>
      it.until === "first"
        ? parts.some((part) => part.hasEnded)
        : haveEnded() || (it.until === "error" && firstError() !== undefined);
    let cancellation: unknown;
    for (let isReady = isDecided; isReady === isDecided || !haveEnded(); isReady = haveEnded) {
      const { signal } = branch;
      try {
        await this.#takeTurn(it, branch, isReady);
      } catch (error) {
        cancellation = error;
        if (!signal.aborted) continue; // The SDK has cancelled the operations of the parts too.
      }
      for (const part of parts) part.branch.cancel();
    }
    const error = cancellation ?? firstError();
    if (error) throw error;
    return NOTHING;
  }
}
