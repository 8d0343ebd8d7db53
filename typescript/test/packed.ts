/** Projects that have the packed package, the tools of one folder in tools/, and the manual's files. */

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { ROOT } from "./support.js";

const execute = promisify(execFile);
const SDK = fileURLToPath(new URL("typescript", ROOT));
export const TSC = join(SDK, "node_modules/@typescript/native/bin/tsc");
/** Applications on TypeScript 5 can use the package too, also with the module resolution `node10`. */
export const TSC_5 = join(SDK, "node_modules/typescript-5/bin/tsc");

export class Project {
  readonly dir: string;

  /** The project lies below its tools, so Node finds them. */
  private constructor(readonly tools: string) {
    this.dir = join(tools, "build");
  }

  static async create(name: "runners" | "frameworks"): Promise<Project> {
    const project = new Project(join(SDK, "tools", name));
    const { dir, tools } = project;
    assert.ok(existsSync(join(tools, "node_modules")), `run \`npm ci\` in ${tools}`);
    rmSync(dir, { recursive: true, force: true });
    const installed = join(dir, "node_modules/fusee");
    mkdirSync(installed, { recursive: true });
    // Its scripts would rebuild the files that other tests are loading.
    const pack = ["pack", "--silent", "--ignore-scripts", "--pack-destination", dir];
    const { stdout } = await execute("npm", pack, { cwd: SDK });
    await execute("tar", ["-xzf", join(dir, stdout.trim()), "--strip-components=1"], {
      cwd: installed,
    });
    // Without these, the tools would use the files of the SDK.
    for (const file of ["package.json", "tsconfig.json"]) project.write(file, "{}");
    const page = readFileSync(new URL("docs/languages/typescript-tools.md", ROOT), "utf8");
    for (const [, code, file] of page.matchAll(/^```\w+\n(\/\/ (\S+)\n.*?)^```/gms)) {
      project.write(file as string, code as string);
    }
    return project;
  }

  write(file: string, text: string): void {
    mkdirSync(dirname(join(this.dir, file)), { recursive: true });
    writeFileSync(join(this.dir, file), text);
  }

  /** Returns the path of a file among the installed tools. */
  tool(file: string): string {
    return join(this.tools, "node_modules", file);
  }

  /** Runs Node, and returns its output. The test fails unless it succeeds. */
  async node(...parameters: string[]): Promise<string> {
    const { stdout, stderr } = await execute(process.execPath, parameters, { cwd: this.dir }).catch(
      (error) => assert.fail(`${error.message}\n${error.stdout}`),
    );
    return stdout + stderr;
  }
}
