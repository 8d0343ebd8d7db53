/** The place in the user's code from which the SDK was called, for the message of a hold. */

import { fileURLToPath } from "node:url";

/** In a bundle, no frame shows whose code it is, and one for CommonJS has no `import.meta.url`. */
const SDK_URL = /^(file:.+\/)workflow\/site\.js(?:\?.*)?$/.exec(import.meta.url)?.[1];
const NOT_THE_USERS = SDK_URL && [SDK_URL, fileURLToPath(SDK_URL), "node:"];
const FRAME = /^\s*at (?:async )?(?:(.+?) \()?(.+?):(\d+):\d+\)?$/;

/** Returns a text such as `/app/shop.js:12 in checkout`, or an empty one if no frame is the user's. */
export function callSite(): string {
  return NOT_THE_USERS ? siteIn(new Error().stack?.split("\n") ?? []) : "";
}

/** Returns the place that has called a running function, unless it is in a library or in the SDK. */
export function directCallSite(callee: (...given: never[]) => unknown): string {
  const trace = new Error();
  Error.captureStackTrace(trace, callee);
  const [, caller = ""] = String(trace.stack).split("\n", 2);
  return caller.includes("node_modules") ? "" : siteIn([caller]);
}

function siteIn(frames: string[]): string {
  if (!NOT_THE_USERS) return "";
  for (const line of frames) {
    const [, name, file, number] = FRAME.exec(line) ?? [];
    if (!file || NOT_THE_USERS.some((own) => file.startsWith(own))) continue;
    return `${file.replace(/^file:\/\//, "")}:${number}${name ? ` in ${name}` : ""}`;
  }
  return "";
}

/** Returns that place as the part of a sentence, such as ` at /app/shop.js:12 in checkout`. */
export function atCallSite(): string {
  const site = callSite();
  return site && ` at ${site}`;
}
