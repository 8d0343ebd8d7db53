/** What the tests share. */

import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { type AddressInfo, createServer } from "node:net";
import { homedir, tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import type { TestContext } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { type Run, WorkflowFailed } from "fusee";

export const FUSEE = process.env.FUSEE_COMMAND ?? "fusee";
export const ROOT = new URL("../../../", import.meta.url);
const PATIENCE_MS = 60_000;

/** Waits until a check gives a truthy value, and returns that. */
export async function until<T>(check: () => T | Promise<T>): Promise<NonNullable<T>> {
  for (const deadline = Date.now() + PATIENCE_MS; Date.now() < deadline; await sleep(10)) {
    const found = await check();
    if (found) return found;
  }
  assert.fail(`this never became true: ${check}`);
}

/** Waits until a run has a pending operation of a name. */
export function pending(run: Run, name: string): Promise<boolean> {
  return until(async () => (await run.describe()).pending.some((one) => one.name === name));
}

/** Returns the error that a run's code has thrown. */
export async function causeOf(result: Promise<unknown>): Promise<Error> {
  const error = await result.then(
    (value) => assert.fail(`the run has returned ${value}`),
    (thrown) => thrown,
  );
  assert.ok(error instanceof WorkflowFailed, error);
  return error.cause as Error;
}

export async function all<T>(items: AsyncIterable<T>): Promise<T[]> {
  const list: T[] = [];
  for await (const item of items) list.push(item);
  return list;
}

export function temporaryDirectory(t: TestContext): string {
  const dir = mkdtempSync(join(tmpdir(), "fusee-"));
  t.after(() => rmSync(dir, { recursive: true, force: true, maxRetries: 5 }));
  return dir;
}

export async function freePort(): Promise<number> {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  await once(server.close(), "close");
  return port;
}

/** A process that ends with its test. */
export class Program {
  readonly lines: string[] = [];
  readonly child: ChildProcess;
  /** The exit code and the signal. */
  readonly ended: Promise<unknown[]>;

  constructor(t: TestContext, command: string, parameters: string[], cwd?: string) {
    const child = spawn(command, parameters, { cwd, stdio: ["ignore", "pipe", "inherit"] });
    createInterface(child.stdout).on("line", (line) => this.lines.push(line));
    this.child = child;
    this.ended = once(child, "close");
    t.after(() => child.kill("SIGKILL"));
  }

  /** Waits for a line that begins with a text, and returns its rest. */
  async line(start: string): Promise<string> {
    return (await until(() => this.lines.find((one) => one.startsWith(start)))).slice(start.length);
  }
}

/** Returns the token of engines without configured authentication. Open one first. */
export function userToken(): string {
  const state = process.env.XDG_STATE_HOME || join(homedir(), ".local/state");
  return readFileSync(join(state, "fusee/web-token"), "utf8").trim();
}

/** Returns the headers with that token. */
export const authorization = () => ({ authorization: `Bearer ${userToken()}` });
