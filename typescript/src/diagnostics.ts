/**
 * The SDK's warnings. Each has a code of the engine's catalogue.
 *
 * A host decides what a code does, counts it, and logs it once. This module prints what a host sends
 * back. It prints a warning itself only if no host takes it, as in a client over HTTP.
 */

import type { DefinitionDiagnostic, LogMessage } from "./host/protocol.js";

/** What the engine does about a code. An error holds the run, or refuses the call or the opening. */
export type DiagnosticAction = "ignore" | "warn" | "error";

const TEXTS_MAX = 1000;
const COLLECTED_MAX = 100;
/** These are warnings of the process, for which an application may listen. */
const OF_DEFINITIONS = ["unknown-option", "invalid-hold-on", "replaced-error-class"] as const;

/** For each open host that takes diagnostics, the function that sends it one. */
export const hosts = new Set<(diagnostic: DefinitionDiagnostic) => void>();
/** By their texts, the diagnostics that the hosts of later engines get at their opening. */
export const collected = new Map<string, DefinitionDiagnostic>();
const printed = new Set<string>();

/** Returns true once for each key. It serves the lines that no host's rule keeps from repeating. */
export function isFirst(key: string): boolean {
  return printed.size < TEXTS_MAX && !printed.has(key) && !!printed.add(key);
}

export function print({ level, text, code }: Omit<LogMessage, "type">): void {
  if (!OF_DEFINITIONS.some((one) => one === code)) {
    console[level === "error" ? "error" : "warn"](`fusee: ${text}`);
  } else if (isFirst(text)) {
    process.emitWarning(text, { type: "FuseeWarning", code });
  }
}

/** Prints a diagnostic for which there is no host. */
export function printAlone(code: string, text: string, action = "warn"): void {
  if (action === "ignore") return;
  print({ level: action === "error" ? "error" : "warning", text: `${text} [${code}]`, code });
}

/** Like `printAlone`, but once for each text. */
export function printOnce(code: string, text: string, action?: string): void {
  if (isFirst(text)) printAlone(code, text, action);
}

/** Returns the action that `FUSEE_DIAGNOSTICS` gives a code, for a process without a host. */
export function actionOfVariable(code: string): string | undefined {
  const pairs = (process.env.FUSEE_DIAGNOSTICS ?? "").split(/[,;]/).map((one) => one.split("="));
  return pairs
    .find(([name]) => name?.trim() === code)?.[1]
    ?.trim()
    .toLowerCase();
}

/** Returns false if `FUSEE_STRICT` has one of the texts that an engine reads as false. */
export function isStrictByVariable(): boolean {
  return !/^(false|no|off|0)$/i.test(process.env.FUSEE_STRICT?.trim() ?? "");
}

/** Reports a diagnostic that belongs to no particular engine to the newest one. */
export function diagnose(code: string, text: string): void {
  const send = [...hosts].at(-1);
  if (send) send({ code, text });
  else printAlone(code, text);
}

/** Reports a diagnostic about a definition or an option. As an error, it refuses later openings. */
export function diagnoseDefinition(code: (typeof OF_DEFINITIONS)[number], text: string): void {
  if (collected.size < COLLECTED_MAX) collected.set(text, { code, text });
  diagnose(code, text);
}
