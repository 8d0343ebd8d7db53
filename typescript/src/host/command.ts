/** Finds the command `fusee`, which runs the host. */

import { existsSync, realpathSync } from "node:fs";
import { dirname, isAbsolute, join } from "node:path";
import { fileURLToPath } from "node:url";
import { ConfigError } from "../errors.js";

/** The npm package with the bundle for this platform. `bundle/npm.py` gives it this name. */
const PLATFORM_PACKAGE = `@fusee/${process.platform}-${process.arch}`;
const FRAMES_MAX = 10;

/** Returns the program and its first arguments: the option, FUSEE_COMMAND, the bundle or the PATH. */
export function hostCommand(option: string | readonly string[] | undefined): readonly string[] {
  const given = option ?? (process.env.FUSEE_COMMAND || bundledCommand() || "fusee");
  return typeof given === "string" ? [given] : given;
}

/** Returns the error for a program that could not be started. It says how to get a host. */
export function cannotStart(program: string, cause: NodeJS.ErrnoException): ConfigError {
  const text =
    `cannot start the host ${JSON.stringify(program)} (${cause.code}). To get one on Linux, run ` +
    "`make bundle` in a clone of Fusee, and install the packages from the clone's folder dist. " +
    "On any system, you can run `pip install '.[web]'` there instead. The SDK uses the first " +
    "of: the option `command`, the variable FUSEE_COMMAND, the bundle, and `fusee` on the PATH";
  return new ConfigError(text, { cause });
}

/**
 * Looks for the platform package above this code, and then above the program's main file.
 *
 * Bundlers rewrite `require.resolve` and `createRequire`, so this walks the folders itself. Like
 * Node, it ignores the working directory, which may belong to someone else.
 */
function bundledCommand(): string | undefined {
  for (const file of [runningFile(), process.argv[1]]) {
    if (!file || !isAbsolute(file)) continue;
    let folder = existsSync(file) ? realpathSync(file) : file;
    while (folder !== dirname(folder)) {
      folder = dirname(folder);
      const command = join(folder, "node_modules", PLATFORM_PACKAGE, "bin", "fusee");
      if (existsSync(command)) return command;
    }
  }
  return undefined;
}

/**
 * Returns the file from which Node has loaded this code, according to the call stack.
 *
 * ESM lacks `__filename`, CommonJS lacks `import.meta`, and bundlers replace both with paths of
 * the machine that built the program.
 */
function runningFile(): string | undefined {
  const { prepareStackTrace, stackTraceLimit } = Error;
  let frames: unknown;
  try {
    // Unlike an assignment, `Reflect.set` does not throw under `--frozen-intrinsics`.
    Reflect.set(Error, "prepareStackTrace", (_: Error, sites: NodeJS.CallSite[]) => sites);
    Reflect.set(Error, "stackTraceLimit", FRAMES_MAX);
    frames = new Error().stack;
  } finally {
    Reflect.set(Error, "prepareStackTrace", prepareStackTrace);
    Reflect.set(Error, "stackTraceLimit", stackTraceLimit);
  }
  if (!Array.isArray(frames)) return undefined;
  return (frames as NodeJS.CallSite[])
    .map((frame) => frame.getFileName() ?? "")
    .map((name) => (name.startsWith("file:///") ? fileURLToPath(name) : name))
    .find((name) => isAbsolute(name));
}
