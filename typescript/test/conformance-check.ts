/** Runs the conformance suite on a build of the package. */

import { execFile } from "node:child_process";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { FUSEE, ROOT } from "./support.js";

export const PACKAGE = fileURLToPath(new URL("typescript/", ROOT));
export const INTERPRETER = "build/test/conformance";
/** The options that leave out one scenario, because a bigint is written as a tag. */
export const WITHOUT = ["--without", "64-bit integers go to Python"];

/** Runs the suite on the package in a folder, and returns its last words. */
export function check(folder: string, ...options: string[]): Promise<string> {
  const interpreter = [process.execPath, join(folder, INTERPRETER, "main.js")];
  const parameters = ["-m", "conformance", "check", ...options, "--", ...interpreter];
  const settings = { cwd: ROOT, maxBuffer: 64 << 20 }; // The host logs each failed or held run.
  return new Promise((resolve) => {
    execFile(join(dirname(FUSEE), "python"), parameters, settings, (error, stdout, stderr) =>
      resolve(error ? stderr.slice(stderr.lastIndexOf("\nError: ") + 1) : stdout),
    );
  });
}
