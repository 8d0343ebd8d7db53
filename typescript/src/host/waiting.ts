/**
 * Lets the clock of a `TestEngine` jump while its test waits for an update or a stream.
 *
 * A test may keep such a call open while it does something else, and expect the clock to stay. So the
 * clock jumps only if nothing but the engine could wake the process, which would otherwise hang.
 */

import { nextTurn, realProcess, setTimeout } from "../timers.js";
import type { Session } from "./session.js";

const LOOK_MS = 100;
const LOOKS_BEFORE_WARNING = 30;
/** Node does not list the work of its thread pool, such as that of node:crypto, but it uses the CPU. */
const IDLE_CPU_US_MAX = 10_000;
const WAIT_PATH = /^\/runs\/[^/]+\/(updates\/[^/]+\/results|streams)\/[^?]+/;

/** Returns the kind of a resource of Node that could still wake the test. */
function otherWork(): string | undefined {
  // One process is the host.
  const expected = new Set(["ProcessWrap"]);
  return realProcess
    .getActiveResourcesInfo()
    .find((kind) => kind !== "PipeWrap" && kind !== "TTYWrap" && !expected.delete(kind));
}

/** Runs until the engine stops. Warns of a long wait for which the clock cannot jump. */
export async function skipWhileWaiting(session: Session): Promise<void> {
  const { calls, host, stopped } = session;
  let [isOpen, wasIdle, looks] = [true, false, 0];
  const close = () => {
    isOpen = false;
  };
  stopped.promise.then(close, close);
  while (isOpen) {
    const [traffic, cpu] = [calls.traffic, realProcess.cpuUsage()];
    await new Promise((resolve) => setTimeout(resolve, LOOK_MS).unref());
    await nextTurn(); // An answer may be in the pipe.
    const open = calls.questions;
    const [path] = open.flatMap(
      ({ message }) => (message.type === "call" && WAIT_PATH.exec(message.path)) || [],
    );
    if (!path || calls.traffic !== traffic) {
      [wasIdle, looks] = [false, 0];
      continue;
    }
    const reason = open.some(({ signal }) => signal)
      ? "a call with the option signal"
      : otherWork();
    const { user, system } = realProcess.cpuUsage(cpu);
    const isIdle = !reason && user + system < IDLE_CPU_US_MAX;
    if (isIdle && wasIdle) {
      host.send({ type: "waiting" });
      looks = 0;
    } else if (++looks === LOOKS_BEFORE_WARNING) {
      session.diagnose(
        "test-cannot-skip",
        `a test waits for ${path}, and TestEngine skips no time, because the test may be busy` +
          ` (${reason ?? "it uses the CPU"}); if the run waits for a timer, call engine.skip() before` +
          " you await that call, or use simulate",
      );
    }
    wasIdle = isIdle;
  }
}
