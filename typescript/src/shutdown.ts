/** What Ctrl-C and SIGTERM do to open engines and step workers: they drain, and the process ends. */

import { constants } from "node:os";

const SIGNALS = ["SIGINT", "SIGTERM"] as const;
/** One Ctrl-C arrives twice if a launcher such as npm passes on what the terminal has sent to both. */
const ECHO_MS = 100;
const drains = new Set<() => Promise<unknown>>();
/** When the signal came for which the drains are running. */
let drainingSince: number | undefined;

/**
 * Has a signal call `drain`, unless the application listens for that signal itself.
 *
 * Returns the function that undoes this.
 */
export function drainOnSignal(drain: () => Promise<unknown>): () => void {
  // Going first lets the listener count an application's `once` listener before that is removed.
  if (!isListening()) for (const name of SIGNALS) process.prependListener(name, onSignal);
  drains.add(drain);
  return () => {
    if (drains.delete(drain) && !isListening()) stopListening();
  };
}

/** The listeners stay during a drain, because tsx ends a process that has none for a signal. */
function isListening(): boolean {
  return drains.size > 0 || drainingSince !== undefined;
}

function stopListening(): void {
  for (const name of SIGNALS) process.off(name, onSignal);
}

function onSignal(name: NodeJS.Signals): void {
  if (process.listenerCount(name) > 1) return;
  const end = () => {
    stopListening();
    // Linux drops a signal to the first process of a container unless that listens for it.
    if (process.pid === 1) process.exit(128 + constants.signals[name]);
    process.kill(process.pid, name);
  };
  if (drainingSince === undefined) {
    drainingSince = performance.now();
    void Promise.allSettled([...drains].map((drain) => drain())).then(end);
  } else if (performance.now() - drainingSince > ECHO_MS) {
    end();
  }
}
