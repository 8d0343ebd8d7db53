/** The log of a run. Within a turn, the host writes its lines, so that a replay repeats none. */

import { CancelledError } from "../errors.js";
import { failureOf } from "../failures.js";
import type { Command } from "../host/protocol.js";
import { isAggregateError } from "../realms.js";
import type { Execution } from "./execution.js";
import { withPlainGlobals } from "./globals.js";

export type Level = "debug" | "info" | "warning" | "error";

/** How many unhandled errors of one turn the log has. */
const ERRORS_MAX = 10;

export function lineOf(level: Level, text: string): Command {
  return { type: "log", level, text: text.toWellFormed() };
}

/** Writes a line outside a turn, in the form and from the level on that the host's log has. */
export function writeNow({ begin }: Execution, level: Level, text: string): void {
  if (level === "debug") return;
  const now = withPlainGlobals(() => new Date());
  const local = new Date(now.getTime() - now.getTimezoneOffset() * 60_000).toISOString();
  const time = local.slice(0, -1).replace("T", " ").replace(".", ",");
  const line = `${begin.id}/${begin.ordinal} ${text}`.replace(/\n(?! )/g, "\n  ");
  process.stderr.write(`${time} ${level.toUpperCase()} fusee.workflow: ${line}\n`);
}

/** Returns the lines for errors that workflow code has left unhandled. A cancellation is no error. */
export function unhandledTexts(errors: unknown[]): string[] {
  return errors
    .filter((error) => !isCancellation(error))
    .slice(0, ERRORS_MAX)
    .map((error) => {
      const { type, message, stack } = failureOf(error);
      const trace = stack?.includes(message) ? stack : `${type}: ${message}`;
      return (
        "has an unhandled rejection; await the async function that has thrown it, or" +
        ` catch its errors:\n  ${trace.replaceAll("\n", "\n  ")}`
      );
    });
}

/** Returns whether an error is a cancellation, or consists of those, as one of `Promise.any` may. */
export function isCancellation(thrown: unknown): boolean {
  const all = isAggregateError(thrown) ? thrown.errors : [thrown];
  return all.length > 0 && all.every((one) => one instanceof CancelledError);
}
