/** The place in the user's code from which the SDK was called, for the message of a hold. */

import { fileURLToPath } from "node:url";

const SDK_URL = new URL("..", import.meta.url).href;
const SDK_PATH = fileURLToPath(SDK_URL);
const FRAME = /^\s*at (?:async )?(?:(.+?) \()?(.+?):(\d+):\d+\)?$/;

/** Returns a text such as `/app/shop.js:12 in checkout`, or an empty one if no frame is the user's. */
export function callSite(): string {
  for (const line of new Error().stack?.split("\n") ?? []) {
    const [, name, file, number] = FRAME.exec(line) ?? [];
    if (!file || [SDK_URL, SDK_PATH, "node:"].some((own) => file.startsWith(own))) continue;
    return `${file.replace(/^file:\/\//, "")}:${number}${name ? ` in ${name}` : ""}`;
  }
  return "";
}
