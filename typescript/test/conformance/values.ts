/**
 * The types that cross languages. TypeScript declares no types at run time, so its code converts a
 * `Date` or a `Buffer` itself, as a user's does. It keeps a decimal as a string, and a duration as
 * milliseconds.
 */

import { type Context, remoteStep } from "fusee";
import type { Fields } from "./steps.js";

interface Conversion {
  /** Returns the text of a value from Python. */
  show(value: never): string;
  /** Returns the value of a text, for Python. */
  parse(text: string): unknown;
}

/** Reads a duration in days and seconds, which is how Python writes it. */
function millisecondsOf(duration: string): number {
  const [, sign, days = 0, seconds = 0] = /^(-?)P(?:(\d+)D)?(?:T([\d.]+)S)?$/.exec(duration) ?? [];
  return (sign ? -1 : 1) * Math.round((Number(days) * 86_400 + Number(seconds)) * 1000);
}

const CONVERSIONS: Record<string, Conversion> = {
  int64: { show: String, parse: (text) => (Number.isSafeInteger(+text) ? +text : BigInt(text)) },
  float: { show: String, parse: Number },
  decimal: { show: String, parse: String },
  time: {
    show: (time: string) => `${Date.parse(time)}`,
    parse: (text) => new Date(+text).toISOString(),
  },
  duration: {
    show: (duration: string) => `${millisecondsOf(duration)}`,
    parse: (text) => `${+text < 0 ? "-" : ""}PT${Math.abs(+text) / 1000}S`,
  },
  bytes: {
    show: (bytes: string) => Buffer.from(bytes, "base64").toString("hex"),
    parse: (text) => Buffer.from(text, "hex").toString("base64"),
  },
  list: {
    show: (words: string[]) => words.join(" "),
    parse: (text) => (text ? text.split(" ") : []),
  },
};

/** Executes the instruction `decode` or `encode`. */
export function convert(ctx: Context<unknown>, it: Fields): Promise<string> {
  const { show, parse } = CONVERSIONS[it.type] as Conversion;
  const inPython = (verb: string, input: unknown) =>
    ctx.step(remoteStep<unknown, never>(`${verb} ${it.type}`, { pool: "python" }), input);
  return it.do === "decode"
    ? inPython("make", it.text).then(show)
    : inPython("show", parse(it.text));
}
