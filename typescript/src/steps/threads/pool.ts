/** The worker threads of an engine or a step worker. Each runs one attempt at a time. */

import { basename, dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { inspect } from "node:util";
import { Worker } from "node:worker_threads";
import { type Deferred, deferred } from "../../deferred.js";
import type { AnyStep } from "../../definitions.js";
import { diagnose } from "../../diagnostics.js";
import { ConfigError, StepCancelled } from "../../errors.js";
import { check } from "../../schema.js";
import { clearTimeout, setTimeout } from "../../timers.js";
import { decode, encode, encodeWithErrors } from "../../values.js";
import { Attempt, Expired, type Item, type StepContext } from "../attempt.js";
import { errorOfVerdict, refusalOf, verdictOf } from "../verdict.js";
import { usableCpus } from "./cpus.js";
import {
  CLOSING,
  type Ending,
  type FromThread,
  ITEMS_PER_NEWS,
  type Job,
  SEEN_CLOSING,
  STATE_BYTES,
  STOP_REASONS,
  STOPPED,
  TAKEN,
  type ThreadData,
  type ToThread,
} from "./messages.js";

const THREADS_MAX = 1024;
/** A function has this long to stop before its thread is terminated. */
const STOP_GRACE_MS = 2000;

/** Calls the function of a step, in a thread if its definition asks for one. */
export function callStep(step: AnyStep, input: unknown, s: StepContext): unknown {
  const { thread } = step;
  if (thread !== undefined && s instanceof Attempt && s.threads?.size) {
    return s.threads.run(thread, step.name, input, s);
  }
  return step.code?.(check(step.schema, input, "input") as never, s);
}

/** An attempt that waits for a thread, or runs in one. */
interface Task {
  job: Job;
  attempt: Attempt;
  /** Resolves without a value if the attempt must begin again in another thread. */
  ending: Deferred<Ending | undefined>;
  hasWritten?: boolean;
  /** The step whose late error ends the thread during this attempt. */
  culprit?: string;
}

/**
 * Starts threads as attempts need them, up to `size`, and serves the attempts in their order.
 *
 * The engine's `async_steps` or the step worker's `slots` bounds how many of them wait.
 */
export class ThreadPool {
  readonly size: number;
  readonly #failureBytes: number | undefined;
  readonly #threads = new Set<StepThread>();
  readonly #waiting = new Set<Task>();
  #isClosed = false;

  constructor(size: number = usableCpus(), failureBytes?: number) {
    if (!Number.isInteger(size) || size < 0 || size > THREADS_MAX) {
      throw new ConfigError(`threads must be a whole number from 0 to ${THREADS_MAX}, not ${size}`);
    }
    this.size = size;
    this.#failureBytes = failureBytes;
  }

  /** Returns what the step's function returns in a thread, or throws a copy of its error. */
  async run(module: string, step: string, input: unknown, attempt: Attempt): Promise<unknown> {
    const { key, workflow, headers, trace, until } = attempt;
    const job: Job = {
      type: "job",
      module,
      step,
      key,
      attempt: attempt.attempt,
      workflow,
      headers,
      trace,
      until,
      input: encodeWithErrors(input, "input"),
      details: attempt.details === undefined ? undefined : encode(attempt.details),
    };
    const task: Task = { job, attempt, ending: deferred() };
    attempt.onInterrupt = () => {
      this.#waiting.delete(task);
      task.ending.reject(new StepCancelled(`step ${key} has stopped waiting for a thread`));
    };
    if (attempt.isStopped || attempt.isClosing) attempt.onInterrupt();
    else this.#waiting.add(task);
    this.#dispatch();
    const ending = await task.ending.promise;
    if (!ending) return this.run(module, step, input, attempt);
    if (ending.type === "expired") throw new Expired();
    if (ending.type === "threw") throw errorOfVerdict(ending.verdict);
    try {
      return decode(ending.value);
    } catch (error) {
      throw errorOfVerdict(refusalOf(error, this.#failureBytes));
    }
  }

  /** Ends each thread once it is idle. The caller has stopped all attempts. */
  close(): void {
    this.#isClosed = true;
    this.#dispatch();
  }

  #dispatch(): void {
    for (const task of this.#waiting) {
      try {
        const thread = this.#freeThread();
        if (!thread) break;
        thread.begin(task);
      } catch (error) {
        task.ending.reject(error as Error);
      }
      this.#waiting.delete(task);
    }
    if (this.#isClosed) for (const thread of this.#threads) if (thread.isFree) thread.exit();
  }

  #freeThread(): StepThread | undefined {
    for (const thread of this.#threads) if (thread.isFree) return thread;
    if (this.#threads.size >= this.size) return undefined;
    const thread: StepThread = new StepThread(this.#failureBytes, (hasExited) => {
      if (hasExited) this.#threads.delete(thread);
      this.#dispatch();
    });
    this.#threads.add(thread);
    return thread;
  }
}

/** A bundler would follow `new URL(..., import.meta.url)`, and put a second SDK into the bundle. */
function threadProgram(): string {
  const here = import.meta.url?.startsWith("file:") ? fileURLToPath(import.meta.url) : "";
  if (basename(dirname(here)) === "threads") return join(dirname(here), "program.js");
  throw new ConfigError("steps in threads need the package fusee outside the bundle");
}

/** The main thread's side of one step thread. */
class StepThread {
  readonly #worker: Worker;
  readonly #state = new Int32Array(new SharedArrayBuffer(STATE_BYTES));
  readonly #onFree: (hasExited: boolean) => void;
  readonly #failureBytes: number | undefined;
  #task: Task | undefined;
  /** Why an item or another value of the present task was not written. */
  #writeError: Error | undefined;
  #killTimer: NodeJS.Timeout | undefined;
  #isEnding = false;
  /** The uncaught error for which Node ends the thread. */
  #crash: unknown;

  constructor(failureBytes: number | undefined, onFree: (hasExited: boolean) => void) {
    this.#onFree = onFree;
    this.#failureBytes = failureBytes;
    const workerData: ThreadData = { isFuseeStepThread: true, failureBytes, state: this.#state };
    this.#worker = new Worker(threadProgram(), { workerData, name: "fusee step" })
      .on("message", (message) => this.#receive(message))
      .on("error", (error) => {
        this.#isEnding = true;
        this.#crash = error;
      })
      .on("exit", (code) => this.#exited(code));
  }

  get isFree(): boolean {
    return this.#task === undefined && !this.#isEnding;
  }

  begin(task: Task): void {
    const { attempt, job } = task;
    this.#state.fill(0);
    this.#post(job);
    this.#task = task;
    attempt.onInterrupt = () => {
      Atomics.store(this.#state, STOPPED, STOP_REASONS.indexOf(attempt.cancelReason));
      Atomics.store(this.#state, CLOSING, Number(attempt.isClosing));
      this.#post({ type: "news" });
      if (attempt.isStopped) this.#killLater();
    };
  }

  /** A thread that exits by itself writes the rest of its output first. */
  exit(): void {
    this.#isEnding = true;
    this.#post({ type: "exit" });
    this.#killLater();
  }

  #post(message: ToThread): void {
    this.#worker.postMessage(message);
  }

  #killLater(): void {
    this.#killTimer ??= setTimeout(() => {
      this.#isEnding = true;
      void this.#worker.terminate();
    }, STOP_GRACE_MS);
  }

  #receive(message: FromThread): void {
    const task = this.#task;
    if (!task) return;
    // Any other message comes from a library that takes the thread for its own.
    switch (message?.type) {
      case "heartbeat":
        // A later attempt must not resume behind an item that is lost.
        task.attempt.takeHeartbeat(this.#writeError ? undefined : message.details);
        break;
      case "loss":
        try {
          task.attempt.reportLoss(message.text);
        } catch (error) {
          this.#failWrites(errorOfVerdict(refusalOf(error, this.#failureBytes)));
        }
        break;
      case "lateError":
        task.culprit = message.step;
        break;
      case "write":
        task.hasWritten = true;
        void this.#write(task, message.item);
        break;
      case "returned":
      case "threw":
      case "expired":
        if (this.#writeError && message.type === "returned") task.ending.reject(this.#writeError);
        else task.ending.resolve(message);
        this.#release();
        this.#onFree(false);
    }
  }

  async #write(task: Task, item: Item): Promise<void> {
    if (this.#writeError) return;
    try {
      await task.attempt.takeItem(item);
      if (task !== this.#task) return;
      const taken = Atomics.add(this.#state, TAKEN, 1) + 1;
      if (taken % ITEMS_PER_NEWS === 0) this.#post({ type: "news" });
    } catch (error) {
      this.#failWrites(error as Error);
    }
  }

  #failWrites(error: Error): void {
    this.#writeError = error;
    this.#post({ type: "writeFailed", verdict: verdictOf(error) });
  }

  #release(): void {
    clearTimeout(this.#killTimer);
    if (this.#task) {
      const { attempt } = this.#task;
      attempt.onInterrupt = undefined;
      attempt.hasSeenClosing ||= Atomics.load(this.#state, SEEN_CLOSING) === 1;
    }
    this.#task = this.#writeError = this.#killTimer = undefined;
  }

  #exited(code: number): void {
    const cause = this.#crash;
    if (this.#task?.attempt.isStopped) {
      this.#task.ending.reject(new StepCancelled("the step's thread was terminated"));
    } else if (this.#task?.culprit !== undefined) {
      const text =
        `a thread has died of an error that step ${this.#task.culprit} has thrown after its end;` +
        " let that step await its timers and promises";
      diagnose("step-thread-died", `${text}: ${inspect(cause)}`);
      // Only a new attempt tells the readers of a stream to drop the items so far.
      if (this.#task.hasWritten) this.#task.ending.reject(new Error(text, { cause }));
      else this.#task.ending.resolve(undefined);
    } else if (this.#task) {
      const how = cause === undefined ? `has exited with code ${code}` : `has died of ${cause}`;
      const text = `the thread of step ${this.#task.job.step} ${how}`;
      this.#task.ending.reject(new Error(text, { cause }));
    } else if (cause !== undefined) {
      diagnose("step-thread-died", `an idle step thread has died: ${inspect(cause)}`);
    }
    this.#release();
    this.#onFree(true);
  }
}
