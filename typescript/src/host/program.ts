/** Finds the program's own source. The host's digest of it is the default build. */

import { existsSync, realpathSync } from "node:fs";
import { dirname, join, sep } from "node:path";

/** Returns the directory of the package that has the main script, or nothing if that is unknown. */
export function programPaths(): string[] {
  let script: string;
  try {
    script = realpathSync(process.argv[1] ?? "-");
  } catch {
    return [];
  }
  // A framework's command or a test runner may load the application from anywhere.
  if (script.split(sep).includes("node_modules")) return [];
  for (let folder = dirname(script); folder !== dirname(folder); folder = dirname(folder)) {
    if (existsSync(join(folder, "package.json"))) return [folder];
  }
  return [dirname(script)];
}
