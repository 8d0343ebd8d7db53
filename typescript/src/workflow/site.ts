/** The place in the user's code from which the SDK was called, for the message of a hold. */

import { fileURLToPath } from "node:url";

/** In a bundle, no frame shows whose code it is, and one for CommonJS has no `import.meta.url`. */
const SDK_URL = /^(file:.+\/)workflow\/site\.js(?:\?.*)?$/.exec(import.meta.url)?.[1];
const NOT_THE_USERS = SDK_URL && [SDK_URL, fileURLToPath(SDK_URL), "node:"];
const FRAME = /^\s*at (?:async )?(?:(.+?) \()?(.+?):(\d+):\d+\)?$/;

/** Returns a text such as `/app/shop.js:12 in checkout`, or an empty one if no frame is the user's. */
export function callSite(): string {
  if (!NOT_THE_USERS) return "";
  for (const line of new Error().stack?.split("\n") ?? []) {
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
