/**
 * For the tests of an application: simulations, an engine whose time skips, and replays.
 *
 * @module fusee/testing
 */

import { jsonOf } from "./client/api.js";
import type { AnyWorkflow } from "./definitions.js";
import { Engine, type EngineOptions, openSession, settingsOf } from "./engine.js";
import type { Replayed } from "./host/protocol.js";
import { Session } from "./host/session.js";
import { skipWhileWaiting } from "./host/waiting.js";
import { type Duration, durationOf } from "./options.js";

export {
  type Faults,
  type SimulateOptions,
  SimulationFailed,
  simulate,
} from "./simulation/simulate.js";
export type { Simulation, StepCall } from "./simulation/simulation.js";

/** An engine in memory. Its clock jumps to the next timer while the test waits for it. */
export class TestEngine extends Engine {
  readonly #session: Session;

  private constructor(session: Session) {
    super(session, { handleSignals: false });
    this.#session = session;
    void skipWhileWaiting(session);
  }

  static override async open(
    options: Omit<EngineOptions, "dir" | "deployCheck" | "handleSignals">,
  ): Promise<TestEngine> {
    return new TestEngine(await openSession({ ...options, dir: ":memory:" }, { skip_time: true }));
  }

  /** Moves the clock ahead, and fires the timers on the way. */
  async skip(duration: Duration): Promise<void> {
    const message = { type: "skip" as const, duration: durationOf(duration, "the duration") };
    const reply = await this.#session.calls.ask(message);
    if (reply.status >= 300) jsonOf(reply);
  }
}

/** How the journals of an export fit the code. A run's key is its ID and its ordinal. */
export interface ReplayReport {
  /** How many runs replay as they were recorded. */
  same: number;
  /** For each run that the engine would hold, where its code departs or which diagnostic is an error. */
  different: Record<string, string>;
  /** The runs whose workflow or version is not among the given ones. */
  withoutCode: string[];
  /** For each run in `same` whose code passes other inputs than the recorded ones, the first call. */
  changedInputs: Record<string, string>;
}

/** Replays the runs in a directory that `fusee export` has written. It runs no step. */
export async function replay(
  dir: string,
  options: Pick<
    EngineOptions,
    "command" | "settings" | "strict" | "diagnostics" | "inheritAsyncContext"
  > & {
    workflows: readonly AnyWorkflow[];
    /** Leaves out the runs that have ended, which no engine continues. */
    openOnly?: boolean;
  },
): Promise<ReplayReport> {
  // A caller may pass all the options of its engine, but a replay needs only these settings.
  const { encryption_key_file, build, strict, diagnostics } = settingsOf(options);
  const settings = { encryption_key_file, build, strict, diagnostics };
  const features = options.openOnly ? ["open_only"] : [];
  const session = new Session(options, options.workflows, { replay: dir, settings, features });
  const report = (await session.ready.promise) as Replayed;
  await session.stopped.promise;
  const { same, different, without_code: withoutCode, changed_inputs: changedInputs } = report;
  return { same, different, withoutCode, changedInputs };
}
