/** The program of a step thread: it loads the modules of steps, and calls their functions. */

import { type MessagePort, parentPort, workerData } from "node:worker_threads";
import type { AnyStep } from "../../definitions.js";
import { ConfigError, StepCancelled } from "../../errors.js";
import { check } from "../../schema.js";
import { now } from "../../timers.js";
import { decode, encode } from "../../values.js";
import { errorOfVerdict, verdictOf } from "../verdict.js";
import { ThreadContext } from "./context.js";
import {
  CLOSING,
  type Ending,
  type FromThread,
  type Job,
  STOPPED,
  type ThreadData,
  type ToThread,
} from "./messages.js";

const port = parentPort as MessagePort;
const { failureBytes } = workerData as ThreadData;
/** The exports of each module that a job has named. */
const modules = new Map<string, unknown[]>();
let current: ThreadContext | undefined;

const post = (message: FromThread): void => port.postMessage(message);

async function exportsOf(module: string): Promise<unknown[]> {
  try {
    const loaded = await import(module);
    // Node finds only some exports of a CommonJS module, but `default` has them all.
    return [...new Set([...Object.values(loaded), ...Object.values(loaded.default ?? {})])];
  } catch (cause) {
    const advice =
      Object(cause).code === "ERR_UNKNOWN_FILE_EXTENSION"
        ? "; compile it to JavaScript, or pass threads: 0 to run its steps in the main thread"
        : "";
    throw new ConfigError(`a step thread cannot load ${module}: ${cause}${advice}`, { cause });
  }
}

async function stepOf({ module, step }: Job): Promise<Required<AnyStep>> {
  if (!modules.has(module)) modules.set(module, await exportsOf(module));
  const found = (modules.get(module) as (AnyStep | undefined)[]).filter(
    (one) => one?.kind === "step" && one.name === step && Object(one).thread !== undefined,
  );
  if (found.length === 1) return found[0] as Required<AnyStep>;
  throw new ConfigError(
    `${module} must export one step named ${step} with the option thread, but exports ${found.length}`,
  );
}

async function endingOf(job: Job, context: ThreadContext): Promise<Ending> {
  let hasReturned = false;
  try {
    const { code, schema } = await stepOf(job);
    const input = check(schema, decode(job.input), "input");
    if (Atomics.load(job.state, STOPPED) || Atomics.load(job.state, CLOSING)) {
      throw new StepCancelled(`step ${job.key} has stopped waiting for a thread`);
    }
    // After `until`, another engine may own the run, so the function must not begin here.
    if (typeof job.until === "number" && now() >= job.until) return { type: "expired" };
    const value = await code(input as never, context);
    hasReturned = true;
    return { type: "returned", value: encode(value, "result") };
  } catch (thrown) {
    const verdict = verdictOf(thrown, failureBytes);
    // Another attempt would have the same result, which cannot be stored.
    return { type: "threw", verdict: hasReturned ? { ...verdict, nonRetryable: true } : verdict };
  }
}

port.on("message", async (message: ToThread) => {
  switch (message.type) {
    case "job": {
      current = new ThreadContext(message, post);
      const ending = await endingOf(message, current);
      current.end();
      current = undefined;
      return post(ending);
    }
    case "news":
      return current?.refresh();
    case "writeFailed":
      return current?.failWrites(errorOfVerdict(message.verdict));
    case "exit":
      process.exit();
  }
});
