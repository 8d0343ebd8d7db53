/** The program of a step thread: it loads the modules of steps, and calls their functions. */

import { AsyncLocalStorage } from "node:async_hooks";
import { type MessagePort, parentPort, workerData } from "node:worker_threads";
import { StepCancelled } from "../../errors.js";
import { check } from "../../schema.js";
import { now } from "../../timers.js";
import { inTrace } from "../../tracing.js";
import { decode, encodeWholeResult } from "../../values.js";
import { errorOfVerdict, refusalOf, verdictOf } from "../verdict.js";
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
import { exportedStep } from "./modules.js";

const port = parentPort as MessagePort;
const { failureBytes, state } = workerData as ThreadData;
let current: ThreadContext | undefined;

const post = (message: FromThread): void => port.postMessage(message);

/** The attempt from which a callback stems. */
const origins = new AsyncLocalStorage<{ step: string; hasEnded: boolean }>();

process.on("uncaughtExceptionMonitor", () => {
  const origin = origins.getStore();
  const isFatal = process.listenerCount("uncaughtException") === 0;
  if (isFatal && origin?.hasEnded) post({ type: "lateError", step: origin.step });
});

async function endingOf(job: Job, context: ThreadContext): Promise<Ending> {
  let hasReturned = false;
  try {
    const { code, schema } = await exportedStep(job.module, job.step);
    context.details = decode(job.details); // The module has registered its converters by now.
    const input = check(schema, decode(job.input), "input");
    if (Atomics.load(state, STOPPED) || Atomics.load(state, CLOSING)) {
      throw new StepCancelled(`step ${job.key} has stopped waiting for a thread`);
    }
    // After `until`, another engine may own the run, so the function must not begin here.
    if (typeof job.until === "number" && now() >= job.until) return { type: "expired" };
    const value = await inTrace(context.trace, () => code(input as never, context));
    hasReturned = true;
    return { type: "returned", value: encodeWholeResult(value, "result", context) };
  } catch (thrown) {
    return { type: "threw", verdict: (hasReturned ? refusalOf : verdictOf)(thrown, failureBytes) };
  }
}

port.on("message", async (message: ToThread) => {
  switch (message.type) {
    case "job": {
      current = new ThreadContext(message, state, post);
      const origin = { step: message.step, hasEnded: false };
      const ending = await origins.run(origin, endingOf, message, current);
      origin.hasEnded = true;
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
