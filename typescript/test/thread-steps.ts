/** The steps that threads.test.ts runs in threads. */

import { setTimeout as sleep } from "node:timers/promises";
import { threadId } from "node:worker_threads";
import {
  Engine,
  NonRetryable,
  RetryAfter,
  registerError,
  type StepContext,
  step,
  stream,
} from "fusee";
import { z } from "zod";

export class Declined extends NonRetryable {
  constructor(readonly card: { expires: Date }) {
    super("declined");
  }
}
registerError(Declined);
class Unregistered extends NonRetryable {}

export const rows = stream<number>("rows");
const thread = import.meta.url;

/** Tells the test how far a function has come. */
function report(text: string): void {
  const channel = new BroadcastChannel("steps");
  channel.postMessage(text);
  channel.close();
}

function spinUntil(isDone: () => boolean): void {
  while (!isDone()) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2);
}

let trap: "unset" | "set" | "sprung" = "unset";

const actions = {
  leaveTimer() {
    trap = "set";
    setInterval(() => trap === "sprung" && JSON.parse("{"), 1);
  },
  meetTimer({ attempt }: StepContext) {
    if (trap === "unset") return attempt;
    trap = "sprung";
    return new Promise(() => {});
  },
  thread: () => threadId,
  report: (s: StepContext) => report(s.key),
  declined() {
    throw new Declined({ expires: new Date(5) });
  },
  unregistered() {
    throw new Unregistered("no");
  },
  later({ attempt }: StepContext) {
    if (attempt === 1) throw new RetryAfter("1ms");
    return attempt;
  },
  unstorable: () => () => {},
  lossy: () => Object.assign(new Set(), { total: 5 }),
  async lossyItems({ write }: StepContext) {
    for (;;) await write(stream<Set<number>>("rows"), Object.assign(new Set([1]), { total: 5 }));
  },
  exit: () => process.exit(7),
  crash: () => new Promise(() => setImmediate(() => JSON.parse("{"))),
  litter: () => void setTimeout(() => JSON.parse("{"), 50),
  resume({ details, heartbeat }: StepContext) {
    if (details) return details;
    heartbeat({ at: new Date(7) });
    process.exit(1);
  },
  async count({ heartbeat, write, details }: StepContext) {
    if (details) return details;
    for (let row = 1; row <= 500; row++) {
      await write(rows, row);
      heartbeat(row);
    }
    throw new RetryAfter("1ms");
  },
  async badStream({ write }: StepContext) {
    for (;;) await write(stream<number>("x".repeat(5000)), 1);
  },
  obey({ signal, heartbeat, write }: StepContext) {
    void write(rows, threadId);
    spinUntil(() => {
      heartbeat();
      return signal.aborted;
    });
    signal.throwIfAborted();
  },
  async listen({ signal, write }: StepContext) {
    await write(rows, threadId);
    await new Promise((_, reject) => signal.addEventListener("abort", () => reject(signal.reason)));
  },
  hang: () => spinUntil(() => false),
  untilClosing(s: StepContext) {
    if (s.details) return s.details;
    report("began");
    spinUntil(() => s.closing);
    s.heartbeat("saved");
    return "cut short";
  },
  open: () => Engine.open({ dir: ":memory:", workflows: [] }),
};
export type Action = keyof typeof actions;

export const act = step("act", (action: Action, s): unknown => actions[action](s), { thread });
export const echo = step("echo", (input) => [input.host.hostname, input.big, input.bytes], {
  thread,
  schema: z.object({
    host: z.string().transform((text) => new URL(text)),
    big: z.bigint(),
    bytes: z.instanceof(Buffer),
  }),
});

/** Reports its begin, waits for the drain or for a stop, and reports the reason of that stop. */
export const watch = step(
  "watch",
  async (awaited: string, s) => {
    report(`${s.key} of ${s.workflow}`);
    while (!s.cancelReason && !(awaited === "drain" && s.draining)) await sleep(5);
    if (!s.cancelReason) return "drained";
    report(`${s.key} ${s.cancelReason}`);
    throw s.signal.reason;
  },
  { thread },
);
