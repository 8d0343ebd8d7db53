/**
 * What Ctrl-C and SIGTERM do to open engines and step workers: they drain, and the process ends.
 *
 * This takes the place of Node's default action, and follows its rule: the listener here is
 * installed only while the application has none. A library that asks whether it listens alone thus
 * gets the answer that it would get without Fusee. If it then removes its listener and sends the
 * signal again, as NestJS does, that signal drains.
 */

import { constants } from "node:os";
import { shared } from "./shared.js";
import { nextTick, setTimeout } from "./timers.js";

const SIGNALS = ["SIGINT", "SIGTERM"] as const;
/** One Ctrl-C arrives twice if a launcher such as npm passes on what the terminal has sent to both. */
const ECHO_MS = 100;
/** A signal's listener does not keep the process alive, so a timer does until the signal arrives. */
const DELIVERY_MS = 1000;
const drains = new Set<() => Promise<unknown>>();
/** When the signal came for which the drains are running. */
let drainingSince: number | undefined;
let isActive = false;
let isUpdating = false;

/**
 * Has a signal call `drain`, unless the application handles that signal itself.
 *
 * Returns the function that undoes this. All copies of the package use that of the first one.
 */
export const drainOnSignal = shared("drainOnSignal", () => (drain: () => Promise<unknown>) => {
  drains.add(drain);
  setActive(true);
  return (): void => {
    // The listeners stay during a drain, because tsx ends a process that has none for a signal.
    if (drains.delete(drain) && drains.size === 0 && drainingSince === undefined) setActive(false);
  };
});

function setActive(value: boolean): void {
  if (isActive === value) return;
  isActive = value;
  const events: NodeJS.EventEmitter = process;
  for (const event of ["newListener", "removeListener"]) {
    // Going first replaces the last listener before Node restores the default action.
    if (value) events.prependListener(event, onListenersChange);
    else events.off(event, onListenersChange);
  }
  updateListeners();
}

function onListenersChange(event: unknown): void {
  if (isUpdating || !SIGNALS.some((name) => name === event)) return;
  updateListeners();
  nextTick(updateListeners); // Node announces a listener before it adds it.
}

function updateListeners(): void {
  isUpdating = true;
  for (const name of SIGNALS) {
    const listeners = process.listeners(name);
    const others = listeners.filter((one) => one !== onSignal);
    const isWanted = isActive && others.length <= exitHookCount();
    if (isWanted && others.length === listeners.length) process.on(name, onSignal);
    if (!isWanted) process.off(name, onSignal);
  }
  isUpdating = false;
}

/**
 * Returns how many listeners versions 3 and 4 of signal-exit say they have for each signal.
 *
 * They handle no signal, but run hooks as the process dies. Those kill child processes and release
 * locks that running steps need, so the drain must come first.
 */
function exitHookCount(): number {
  const version3 = Reflect.get(process, "__signal_exit_emitter__");
  const version4 = Reflect.get(globalThis, Symbol.for("signal-exit emitter"));
  return (version3?.count ?? 0) + (version4?.count ?? 0);
}

function onSignal(name: NodeJS.Signals): void {
  const end = () => {
    if (drainingSince === undefined) return;
    drainingSince = undefined;
    setActive(false);
    // Linux drops a signal to the first process of a container unless that listens for it.
    if (process.pid === 1) process.exit(128 + constants.signals[name]);
    setTimeout(() => {}, DELIVERY_MS);
    process.kill(process.pid, name);
  };
  if (drainingSince === undefined) {
    drainingSince = performance.now();
    void Promise.allSettled([...drains].map((drain) => drain())).then(end);
  } else if (performance.now() - drainingSince > ECHO_MS) {
    end();
  }
}
