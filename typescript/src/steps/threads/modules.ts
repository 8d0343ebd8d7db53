/** How a step thread finds a step: it imports the step's module, and looks among the exports. */

import { createRequire } from "node:module";
import { isAbsolute } from "node:path";
import { pathToFileURL } from "node:url";
import type { AnyStep } from "../../definitions.js";
import { ConfigError } from "../../errors.js";

/** Matches `tsx`, `tsx/esm` and the path of a file of that package. */
const TSX = /(^|[\\/]node_modules[\\/])tsx([\\/]|$)/;
const exportsByModule = new Map<string, unknown[]>();
let tsxRegistered: Promise<void> | undefined;

/** Returns the step of a name that the module of a URL exports. */
export async function exportedStep(module: string, name: string): Promise<Required<AnyStep>> {
  if (!exportsByModule.has(module)) exportsByModule.set(module, await exportsOf(module));
  const found = (exportsByModule.get(module) as (AnyStep | undefined)[]).filter(
    (one) => one?.kind === "step" && one.name === name && one.thread !== undefined,
  );
  if (found.length === 1) return found[0] as Required<AnyStep>;
  throw new ConfigError(
    `${module} must export one step named ${name} with the option thread, but exports ${found.length}`,
  );
}

async function exportsOf(module: string): Promise<unknown[]> {
  try {
    tsxRegistered ??= registerTsx(module);
    await tsxRegistered;
    const loaded = await import(module);
    // Node finds only some exports of a CommonJS module, but `default` has them all.
    return [...new Set([...Object.values(loaded), ...Object.values(loaded.default ?? {})])];
  } catch (cause) {
    const advice =
      Object(cause).code === "ERR_UNKNOWN_FILE_EXTENSION"
        ? "; compile it, run it with tsx, or pass threads: 0 to run its steps in the main thread"
        : "";
    throw new ConfigError(`a step thread cannot load ${module}: ${cause}${advice}`, { cause });
  }
}

/** Has this thread use tsx if the process does, because on Node 20 tsx hooks only into the main thread. */
async function registerTsx(module: string): Promise<void> {
  const options = [...process.execArgv, ...(process.env.NODE_OPTIONS?.split(" ") ?? [])];
  const tsx = options.map((one) => one.replace(/^--[\w-]+=/, "")).findLast((one) => TSX.test(one));
  if (tsx === undefined) return;
  const require = createRequire(tsx.startsWith("file:") || isAbsolute(tsx) ? tsx : module);
  // Only the `import` form of this API works, and `require.resolve` would give the other.
  const manifest = require.resolve("tsx/package.json");
  const api = require(manifest).exports["./esm/api"]?.import?.default;
  if (api) (await import(new URL(api, pathToFileURL(manifest)).href)).register();
}
