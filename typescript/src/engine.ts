/** An engine: this program's workflows together with the host that makes them durable. */

import { Client } from "./client/client.js";
import type { AnyWorkflow } from "./definitions.js";
import type { DiagnosticAction } from "./diagnostics.js";
import { ConfigError } from "./errors.js";
import { type HostOptions, Session } from "./host/session.js";
import { schemasOf } from "./json-schemas.js";
import {
  checkOptions,
  type Duration,
  durationOf,
  type Limit,
  type Queue,
  wireOptions,
} from "./options.js";
import { checkPropagator, type Propagating } from "./propagator.js";
import { drainOnSignal } from "./shutdown.js";
import type { ServeOptions } from "./steps/served.js";
import { refuseInStepThread } from "./steps/threads/messages.js";

export interface EngineOptions extends HostOptions, Propagating {
  /** A directory, `":memory:"` or the URL of a server. The default comes from the configuration. */
  dir?: string;
  /** Leave them out for the client of a server. */
  workflows?: readonly AnyWorkflow[];
  queues?: readonly Queue[];
  limits?: readonly Limit[];
  /** The path of a configuration file. */
  config?: string;
  /** Settings under their names in that file, such as `{ api: true }`. They override it. */
  settings?: Record<string, unknown>;
  /** Makes an error of each diagnostic that can mean a wrong result. It is on by default. */
  strict?: boolean;
  /** The action for each code, as in `{ "changed-input": "error" }`. It outranks `strict`. */
  diagnostics?: Record<string, DiagnosticAction>;
  /** Replays a sample of the open runs first. It is on by default for a replica or a worker. */
  deployCheck?: boolean;
  /**
   * With `true`, workflows and steps see the `AsyncLocalStorage` values of the code that opens the
   * engine. With `false`, they do not. Without the option they do not either, and `open` warns of such values.
   */
  inheritAsyncContext?: boolean;
  /** How many threads run the steps that have the option `thread`. The default is one for each CPU. */
  threads?: number;
  /** With `false`, Ctrl-C and SIGTERM do not close the engine. */
  handleSignals?: boolean;
}

/** The options that a simulation has too. */
export const ENGINE_OPTIONS =
  "workflows queues limits config settings strict diagnostics command threads inheritAsyncContext contextPropagator";
const OPTIONS = `dir ${ENGINE_OPTIONS} deployCheck handleSignals`.split(" ");

function checkOpen(options: EngineOptions): void {
  // Python takes `key`. A warning is too little for data that would be stored in the clear.
  for (const name of ["key", "encryptionKeyFile", "encryption_key_file"]) {
    if (Object(options)[name] === undefined) continue;
    throw new ConfigError(
      `Engine.open has no option ${name}; to encrypt, pass settings: { encryption_key_file: PATH }`,
    );
  }
  checkOptions("Engine.open", options, OPTIONS);
  checkPropagator(options);
  if (options.workflows) refuseInStepThread("Engine.open");
  if (!Array.isArray(options.workflows ?? [])) {
    throw new TypeError("workflows must be an array, such as [checkout, refund]");
  }
}

/** Returns the settings with the options that stand for some of them. */
export function settingsOf({
  settings,
  strict,
  diagnostics,
  deployCheck,
}: EngineOptions): Record<string, unknown> {
  return {
    ...settings,
    ...(strict !== undefined && { strict }),
    ...(deployCheck !== undefined && { deploy_check: deployCheck }),
    ...(diagnostics && { diagnostics: { ...Object(settings?.diagnostics), ...diagnostics } }),
  };
}

/** Starts a host, and returns its session when the engine is open. */
export async function openSession(options: EngineOptions, more: object = {}): Promise<Session> {
  checkOpen(options);
  const { dir, config, queues, limits, workflows } = options;
  const settings = settingsOf(options);
  const schemas = workflows ? schemasOf(workflows) : undefined;
  const open = { dir, config, settings, schemas, ...wireOptions({ queues, limits }), ...more };
  const session = new Session(options, workflows, open);
  await session.ready.promise;
  return session;
}

/** Lets a supervisor restart a program that runs out of work because its host has died. */
function failProcess(): void {
  process.exitCode ??= 1;
}

/**
 * Runs workflows and steps, and has all the calls of a client. Open one for each process.
 *
 * @example
 * ```ts
 * const engine = await Engine.open({ dir: "data", workflows: [checkout] });
 * console.log(await engine.run(checkout, "order-1", 990));
 * await engine.close();
 * ```
 */
export class Engine extends Client {
  readonly #session: Session;
  #isClosing = false;
  #isWatched = false;

  protected constructor(session: Session, { handleSignals = true }: EngineOptions) {
    super(session.calls, session.propagator);
    this.#session = session;
    process.off("beforeExit", failProcess);
    session.stopped.promise.catch(({ message }) => {
      if (this.#isWatched) return;
      console.error(`fusee: no run goes on, because ${message}`);
      if (!this.#isClosing) process.off("beforeExit", failProcess).on("beforeExit", failProcess);
    });
    if (!handleSignals) return;
    const release = drainOnSignal(() => {
      session.calls.isInterrupted = true;
      return this.close();
    });
    session.stopped.promise.then(release, release);
  }

  /**
   * Opens an engine, which continues its open runs. It keeps the process alive until `close`.
   * No step begins before the code that awaits this call has had its turn.
   */
  static async open(options: EngineOptions): Promise<Engine> {
    return new Engine(await openSession(options), options);
  }

  /** Resolves when the engine has closed. Rejects with `EngineStopped` if its host has died. */
  get stopped(): Promise<void> {
    this.#isWatched = true;
    process.off("beforeExit", failProcess);
    return this.#session.stopped.promise;
  }

  /** The ID of the host's process. */
  get hostPid(): number {
    return this.#session.host.pid as number;
  }

  /**
   * Runs steps for pools until the engine closes. Any engine can serve: a standalone one, each
   * replica of a group, a worker or a client.
   *
   * @example
   * ```ts
   * await engine.serve({ pools: ["payments"], steps: [charge], slots: 4 });
   * ```
   */
  serve(options: ServeOptions): Promise<void> {
    return this.#session.served.add(options);
  }

  /** Waits up to `drain` for running steps, and ends the host. Open runs continue at the next `open`. */
  async close({ drain }: { drain?: Duration } = {}): Promise<void> {
    if (drain !== undefined) durationOf(drain, "drain");
    if (!this.#isClosing) this.#session.close(drain);
    this.#isClosing = true;
    process.off("beforeExit", failProcess);
    // Its calls and `stopped` report the host's death, but only this call knows of a bad `drain`.
    await this.#session.stopped.promise.catch(({ cause }) => {
      if (drain !== undefined && cause?.name === "ValueError") throw cause;
    });
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}
