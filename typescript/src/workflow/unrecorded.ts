/**
 * Warns when workflow code reads the clock or draws a value that the journal does not record.
 *
 * Only workflow code runs during a turn. For that time, this module wraps three global functions,
 * which return what they always do. Steps and the application see the originals.
 *
 * It leaves `new Date()` alone: with another class in that place, a test such as
 * `value.constructor === Date` would change the result of working code.
 */

import { places } from "./async-context.js";
import { warnOnce } from "./log.js";
import { Scope } from "./scopes.js";
import { directCallSite } from "./site.js";

type Source = (...given: unknown[]) => unknown;

/** Finding the caller takes a stack trace, and a logger may read the clock for each line. */
const TRACES_MAX = 1000;

class Watch {
  readonly #wrappers = new WeakMap<Source, Source>();
  /** By workflow. */
  readonly #traces = new WeakMap<object, number>();
  #wrapped: { owner: object; source: Source; wrapper: Source } | undefined;

  /** `ownerOf` is a function, because fake timers replace the owner. */
  constructor(
    readonly ownerOf: () => object | undefined,
    readonly name: string,
    readonly call: string,
    readonly remedy: string,
  ) {}

  begin(): void {
    const owner = this.ownerOf();
    const source: unknown = owner && Reflect.get(owner, this.name);
    if (!owner || typeof source !== "function" || this.#wrapped) return;
    const wrapper = this.#wrappers.get(source as Source) ?? this.#wrap(source as Source);
    // Unlike an assignment, `Reflect.set` does not throw under `--frozen-intrinsics`.
    Reflect.set(owner, this.name, wrapper);
    this.#wrapped = { owner, source: source as Source, wrapper };
  }

  end(): void {
    if (!this.#wrapped) return;
    const { owner, source, wrapper } = this.#wrapped;
    if (Reflect.get(owner, this.name) === wrapper) Reflect.set(owner, this.name, source);
    this.#wrapped = undefined;
  }

  #wrap(source: Source): Source {
    const apply = (_: Source, owner: unknown, given: unknown[]) => {
      this.#report(apply);
      return Reflect.apply(source, owner, given);
    };
    const wrapper = new Proxy(source, { apply });
    this.#wrappers.set(source, wrapper);
    return wrapper;
  }

  #report(callee: (...given: never[]) => unknown): void {
    const place = places.getStore();
    if (!(place instanceof Scope)) return;
    const { execution } = place;
    const { workflow, turn } = execution;
    const traces = this.#traces.get(workflow) ?? 0;
    // Queries and validators do not replay, so they may read anything.
    const isFree = turn.event.type === "query" || turn.event.type === "validate";
    if (isFree || turn.replaying || traces >= TRACES_MAX) return;
    const site = directCallSite(callee);
    this.#traces.set(workflow, traces + 1);
    if (!site) return;
    const text = () =>
      `calls ${this.call} at ${site}, which gives a replay another value; use ${this.remedy}, or` +
      " move the call into a step";
    warnOnce(execution, `${this.call} at ${site}`, text);
  }
}

const CRYPTO = globalThis.crypto && Object.getPrototypeOf(globalThis.crypto);
const WATCHES = [
  new Watch(() => Date, "now", "Date.now()", "ctx.now()"),
  new Watch(() => Math, "random", "Math.random()", "ctx.random()"),
  new Watch(() => CRYPTO, "randomUUID", "crypto.randomUUID()", "ctx.uuid()"),
];

export function beginWatch(): void {
  for (const watch of WATCHES) watch.begin();
}

export function endWatch(): void {
  for (const watch of WATCHES) watch.end();
}
