/** How a step thread finds a step: it imports the step's module, and looks among the exports. */

import type { AnyStep } from "../../definitions.js";
import { ConfigError } from "../../errors.js";

const exportsByModule = new Map<string, unknown[]>();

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
