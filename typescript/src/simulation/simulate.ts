/** Runs a test with one seed after another, on one host. */

import type { AnyWorkflow } from "../definitions.js";
import { ENGINE_OPTIONS, type EngineOptions, openSession } from "../engine.js";
import type { SimulationReport } from "../host/protocol.js";
import type { Session } from "../host/session.js";
import { wireOptions } from "../options.js";
import { Simulation } from "./simulation.js";
import { bodyOf, Notes, Trial } from "./trial.js";

/** The probability of each fault, from 0 to 1. The default is 0. */
export interface Faults {
  /** The process crashes around a step's call, an answer to the test, or a write. */
  crash?: number;
  /** A write to the disk fails, which ends the process. */
  flushFail?: number;
  /** A run is removed from memory and replayed. */
  evict?: number;
  /** After this many ends of a process there are no more, so that runs finish. The default is 20. */
  deathsMax?: number;
}

export interface SimulateOptions
  extends Omit<EngineOptions, "dir" | "deployCheck" | "handleSignals"> {
  workflows: readonly AnyWorkflow[];
  /** The first seed. The default is 0. The variable `FUSEE_TEST_SEED` chooses a single one instead. */
  seed?: number;
  /** How many seeds to try. The default is 1. */
  seeds?: number;
  faults?: Faults;
  /** How often each run of the first seed is replayed. The default is 20. Later seeds replay once. */
  replays?: number;
  /** After so many events of one seed, a test that still waits fails. The default is 200,000. */
  eventsMax?: number;
}

/** A test has failed in a simulation. The `cause` is the test's own error, if it has thrown one. */
export class SimulationFailed extends Error {
  override name = "SimulationFailed";

  constructor(
    readonly seed: number,
    text: string,
    options?: ErrorOptions,
  ) {
    super(`seed ${seed} has failed (repeat it with FUSEE_TEST_SEED=${seed}): ${text}`, options);
  }
}

const OPTIONS = `${ENGINE_OPTIONS} seed seeds faults replays eventsMax`;
const COUNT_MAX = 1000;

/**
 * Calls a test once for each seed, on an empty machine. Throws `SimulationFailed` at the first failure.
 *
 * @example
 * ```ts
 * await simulate({ workflows: [checkout], seeds: 10, faults: { crash: 0.2 } }, async (sim) => {
 *   sim.stub(charge, () => "payment-1");
 *   await sim.run(checkout, "order-1", 990);
 *   assert.equal((await sim.effects(charge)).length, 1);
 * });
 * ```
 */
export async function simulate(
  options: SimulateOptions,
  test: (sim: Simulation) => unknown,
): Promise<void> {
  checkNames("simulate", options, OPTIONS);
  if (typeof test !== "function") throw new TypeError("the second argument must be the test");
  const { seed = 0, seeds = 1, faults = {}, replays = 20, eventsMax, ...engine } = options;
  const only = process.env.FUSEE_TEST_SEED;
  const first = only ? whole("FUSEE_TEST_SEED", Number(only), 0) : whole("seed", seed, 0);
  const end = first + (only ? 1 : whole("seeds", seeds, 1));
  whole("replays", replays, 0, COUNT_MAX);
  whole("eventsMax", eventsMax ?? 1, 1);
  checkFaults(faults);
  const simulation = wireOptions({ seed: first, faults, eventsMax });
  const session = await openSession({ ...engine, dir: ":memory:" }, { simulation });
  const notes = new Notes();
  try {
    await trySeed(session, notes, first, replays, test);
    for (let next = first + 1; next < end; next += 1) {
      await session.calls.ask({ type: "reseed", seed: next });
      await trySeed(session, notes, next, Math.min(replays, 1), test);
    }
  } finally {
    for (const name of notes.named) {
      if (!notes.called.has(name))
        session.printAlone("unused-stub", `no step has called the stub ${name}; check its name`);
    }
    session.host.send({ type: "close" });
    await session.stopped.promise.catch(() => {}); // A call has reported the host's death.
  }
}

async function trySeed(
  session: Session,
  notes: Notes,
  seed: number,
  replays: number,
  test: (sim: Simulation) => unknown,
): Promise<void> {
  const trial = new Trial(session.calls, notes);
  session.tester = trial;
  const failure = await trial
    .run(() => test(new Simulation(trial, seed, session.propagator)))
    .then(
      () => undefined,
      (cause: unknown) => ({ cause }),
    );
  const { problems, trace } = await session.calls
    .ask({ type: "report", replays })
    .then(bodyOf<SimulationReport>, (error) => ({ problems: [String(error)], trace: "" }));
  if (!failure && problems.length === 0) return;
  const own = failure ? String(failure.cause) : "";
  const parts = [own, ...problems.filter((one) => !own.includes(one)), trace];
  throw new SimulationFailed(seed, parts.filter(Boolean).join("\n\n"), failure);
}

/** With a misspelled option, a test would pass without its faults. */
function checkNames(what: string, given: object, names: string): void {
  const known = names.split(" ");
  if (typeof given !== "object" || given === null) throw new TypeError(`${what} takes an object`);
  const unknown = Object.keys(given).find((name) => !known.includes(name));
  if (unknown === undefined) return;
  throw new TypeError(`${what} has no option ${unknown}; the options are ${known.join(", ")}`);
}

function checkFaults(faults: Faults): void {
  checkNames("faults", faults, "crash flushFail evict deathsMax");
  const { deathsMax = 0, ...chances } = faults;
  whole("deathsMax", deathsMax, 0, COUNT_MAX);
  for (const [name, chance = 0] of Object.entries(chances)) {
    if (typeof chance === "number" && chance >= 0 && chance <= 1) continue;
    throw new RangeError(`${name} must be a probability from 0 to 1, not ${chance}`);
  }
}

function whole(name: string, value: number, least: number, most = 2 ** 52): number {
  if (Number.isInteger(value) && value >= least && value <= most) return value;
  throw new RangeError(`${name} must be a whole number from ${least} to ${most}, not ${value}`);
}
