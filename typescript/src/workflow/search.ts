/** The copy of its search attributes that a run's code reads. */

import type { Begin } from "../host/protocol.js";
import type { Search } from "../options.js";
import type { Json } from "../values.js";

export class OwnSearch {
  /** The JSON text of each value, so that a read gets a copy, and the same one as a replay. */
  readonly #texts = new Map<string, string>();
  readonly #recorded: readonly Record<string, Json>[];
  #changes = 0;

  constructor(begin: Begin) {
    this.#recorded = begin.recorded?.search ?? [];
    this.#apply(begin.search ?? {});
  }

  /** Applies the code's changes. A replay takes the recorded ones instead. */
  change(given: Record<string, Json>): void {
    this.#apply(this.#recorded[this.#changes++] ?? given);
  }

  get(name: string): Search[string] | undefined {
    const value = JSON.parse(this.#texts.get(name) ?? "null");
    return value?.time === undefined ? (value ?? undefined) : new Date(value.time);
  }

  #apply(changes: Record<string, Json>): void {
    for (const [name, value] of Object.entries(changes))
      this.#texts.set(name, JSON.stringify(value));
  }
}
