/** The steps that an engine or a simulation runs for pools. */

import { jsonOf } from "../client/api.js";
import type { Response } from "../client/transport.js";
import { type AnyStep, nameOf } from "../definitions.js";
import { ConfigError } from "../errors.js";
import type { Question } from "../host/protocol.js";
import { checkOptions } from "../options.js";

/** What `engine.serve` runs. */
export interface ServeOptions {
  /** Each step is served in each of these pools, whatever pool its definition names. */
  pools: readonly string[];
  steps: readonly AnyStep[];
  /** How many of the steps run at a time. The default is 1. */
  slots?: number;
}

interface Serving {
  pools: ReadonlySet<string>;
  steps: ReadonlyMap<string, AnyStep>;
}

/** Returns the steps of a step worker or of `serve` by name. Throws for one without a function. */
export function stepsByName(steps: readonly AnyStep[]): Map<string, AnyStep> {
  const found = new Map<string, AnyStep>();
  for (const one of steps) {
    const name = nameOf(one, "step");
    if (!one.code) throw new ConfigError(`the step ${name} has no function; define it with step()`);
    if (found.has(name)) throw new ConfigError(`two steps have the name ${name}`);
    found.set(name, one);
  }
  return found;
}

export class ServedSteps {
  readonly #servings = new Set<Serving>();

  /** `ask` sends the host a message. */
  constructor(private readonly ask: (message: Question) => Promise<Response>) {}

  find(pool: string, name: string): AnyStep | undefined {
    for (const { pools, steps } of this.#servings) {
      if (pools.has(pool) && steps.has(name)) return steps.get(name);
    }
    return undefined;
  }

  async add(options: ServeOptions): Promise<void> {
    checkOptions("serve", options, ["pools", "steps", "slots"]);
    const { pools, steps, slots = 1 } = options ?? {};
    const isName = (pool: unknown) => typeof pool === "string" && pool.isWellFormed();
    if (!Array.isArray(pools) || !pools.every(isName) || !Array.isArray(steps)) {
      throw new TypeError('serve takes lists, as in serve({ pools: ["heavy"], steps: [encode] })');
    }
    if (!Number.isSafeInteger(slots) || slots < 1) {
      throw new ConfigError(`slots must be a whole number of at least 1, not ${slots}`);
    }
    const serving = { pools: new Set<string>(pools), steps: stepsByName(steps) };
    this.#refuseOtherFunctions(serving);
    this.#servings.add(serving); // An attempt may come before the reply.
    const reply = await this.ask({
      type: "serve",
      pools: [...serving.pools],
      steps: [...serving.steps.keys()],
      slots,
    });
    if (reply.status < 300) return;
    this.#servings.delete(serving);
    try {
      jsonOf(reply);
    } catch (error) {
      const { name, message } = error as Error;
      throw name === "ValueError" ? new ConfigError(message) : error;
    }
  }

  #refuseOtherFunctions({ pools, steps }: Serving): void {
    for (const pool of pools) {
      for (const [name, step] of steps) {
        if ((this.find(pool, name) ?? step) === step) continue;
        throw new ConfigError(
          `the pool ${pool} already has another step called ${name}; rename one, or serve it in another pool`,
        );
      }
    }
  }
}
