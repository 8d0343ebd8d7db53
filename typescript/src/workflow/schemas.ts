/** Applies schemas to the values that a run receives and sends, in the same way on each replay. */

import { isDeepStrictEqual } from "node:util";
import { PayloadMismatch } from "../errors.js";
import { withoutFrames } from "../failures.js";
import type { Check, Effect } from "../host/protocol.js";
import { accepts, checkReceived, gives, type Schema, withDefaults } from "../schema.js";
import { decode, withFormerRules } from "../values.js";
import { effectOf, inOrderOf } from "./effects.js";
import type { Execution } from "./execution.js";

/** The patch that marks where a schema has changed or refused a value in workflow code. */
const SCHEMA_PATCH = "fusee-schema";
/** The patch that marks where a value for another run has got the defaults of its schema. */
const DEFAULTS_PATCH = "fusee-defaults";

export class Schemas {
  /** What the schema has done with the value of the open turn's event. */
  effect: Effect | undefined;
  readonly #execution: Execution;
  /** The schemas of the signals that the code reads, by their number for the host. */
  readonly #numbered: { schema: Schema<unknown>; where: string }[] = [];

  constructor(execution: Execution) {
    this.#execution = execution;
  }

  /** Returns the number under which the host has the values of a signal checked. */
  numberOf(schema: Schema<unknown> | undefined, where: string): number | undefined {
    if (schema === undefined) return undefined;
    const known = this.#numbered.findIndex((one) => one.schema === schema && one.where === where);
    return known >= 0 ? known : this.#numbered.push({ schema, where }) - 1;
  }

  /** Throws if the schema that has a number refuses a value. */
  check({ schema: number, value }: Check): void {
    const { schema, where = "" } = this.#numbered[number] ?? {};
    checkReceived(schema, decode(value), where);
  }

  /**
   * Returns what a schema makes of a value that the run has got, or throws its refusal.
   *
   * A run that took the value before the schema did replays as it ran: the host says which effect
   * the journal has, and a patch serves the runs for which it cannot.
   */
  received(schema: Schema<unknown> | undefined, value: unknown, where: string): unknown {
    const execution = this.#execution;
    const { turn, continuation } = execution;
    // The effect of this turn is not that of a signal which an earlier turn has put aside.
    const isLate = continuation?.releasedIn === turn;
    const note = (effect: Effect) => {
      if (!isLate) this.effect = effect;
    };
    const recorded = isLate ? undefined : turn.event.effect;
    const applies = () => recorded !== "none" && (execution.patched(SCHEMA_PATCH) || !!recorded);
    note("none");
    if (schema === undefined) return value;
    let result: unknown;
    try {
      result = checkReceived(schema, value, where);
    } catch (error) {
      if (!applies()) return value;
      note("refusal");
      throw error instanceof PayloadMismatch ? withoutFrames(error) : error;
    }
    // A deploy may have added a default to a schema that had only reordered the keys.
    if (recorded === "order") result = inOrderOf(value, result);
    const effect = effectOf(value, result);
    if (effect === "value" && !applies()) return value;
    if (effect === "order" && recorded === "none") return value;
    if (effect === "value" && !turn.replaying) this.#checkRepeats(schema, value, where, result);
    note(effect);
    return result;
  }

  /** Warns of a schema that would give a replay another result. */
  #checkRepeats(schema: Schema<unknown>, value: unknown, where: string, result: unknown): void {
    try {
      if (isDeepStrictEqual(checkReceived(schema, value, where), result)) return;
    } catch {
      // A refusal is another result too.
    }
    const text = () =>
      `has a schema for ${where} that gives another result each time, so a replay gets another` +
      " value; let the sender give that field, or draw it in the workflow, as with ctx.uuid()";
    this.#execution.warn("varying-schema", text, where);
  }

  /** Warns of a schema that would transform a value once more in each run of a chain. */
  checkContinued(schema: Schema<unknown> | undefined, value: unknown): void {
    if (schema === undefined || !accepts(schema, value)) return;
    const result = checkReceived(schema, value, "");
    if (!accepts(schema, result) || gives(schema, result, result)) return;
    const text = () =>
      "has a schema that changes its own result, and the next run applies it to the input of" +
      " ctx.continueAsNew; pass the value as a caller would, or move the transform into the code";
    this.#execution.warn("repeated-transform", text);
  }

  /**
   * Returns a value for another run with the defaults of its schema, or throws the schema's refusal.
   * That run applies the schema itself, and would draw a default again on each replay.
   */
  sent(schema: Schema<unknown> | undefined, value: unknown, where: string): unknown {
    if (schema === undefined) return value;
    let result: unknown;
    try {
      result = checkReceived(schema, value, where);
    } catch (error) {
      if (!this.#execution.patched(SCHEMA_PATCH)) return value;
      throw error instanceof PayloadMismatch ? withoutFrames(error) : error;
    }
    const fill = () => withDefaults(schema, value, result);
    // A run of format level 6 leaves out a default that it cannot store, such as Infinity.
    const filled = this.#execution.acceptsEdits ? fill() : withFormerRules(fill);
    return filled !== value && this.#execution.patched(DEFAULTS_PATCH) ? filled : value;
  }
}
