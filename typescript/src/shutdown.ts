/** What Ctrl-C and SIGTERM do to open engines and step workers: they drain, and the process ends. */

const SIGNALS = ["SIGINT", "SIGTERM"] as const;
const drains = new Set<() => Promise<unknown>>();

/**
 * Has a signal call `drain`, unless the application listens for that signal itself.
 *
 * Returns the function that undoes this.
 */
export function drainOnSignal(drain: () => Promise<unknown>): () => void {
  // Going first lets the listener count an application's `once` listener before that is removed.
  if (drains.size === 0) for (const name of SIGNALS) process.prependListener(name, onSignal);
  drains.add(drain);
  return () => {
    if (drains.delete(drain) && drains.size === 0) stopListening();
  };
}

function stopListening(): void {
  for (const name of SIGNALS) process.off(name, onSignal);
}

function onSignal(name: NodeJS.Signals): void {
  if (process.listenerCount(name) > 1) return;
  stopListening(); // A second signal now ends the process at once.
  void Promise.allSettled([...drains].map((drain) => drain())).then(() => {
    process.kill(process.pid, name);
  });
}
