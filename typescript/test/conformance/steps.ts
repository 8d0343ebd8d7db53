/** The functions of steps and completions, which an instruction describes. */

import { NonRetryable, RetryAfter, registerError, type StepContext, stream } from "fusee";

// biome-ignore lint/suspicious/noExplicitAny: the fields of an instruction or a request depend on its kind.
export type Fields = Record<string, any>;

export class Declined extends Error {
  override name = "Declined";
}
export class Refused extends NonRetryable {}
registerError(Declined);
registerError(Refused);

export const out = stream<unknown>("out");
/** The names of the steps that wait for the call `finish`, by their idempotency key. */
export const running = new Map<string, string>();
/** The name and the token of each completion, by the key of its start function. */
export const tokens = new Map<string, [string, string]>();
const finishers = new Map<string, () => void>();

/** Lets a waiting function go on. */
export function finish(key: string): void {
  running.delete(key);
  finishers.get(key)?.();
  finishers.delete(key);
}

function waitForEnd({ name, ends }: Fields, { key, signal }: StepContext): Promise<void> {
  return new Promise((resolve, reject) => {
    if (ends !== "on_stop") {
      running.set(key, name);
      finishers.set(key, resolve);
    }
    signal.addEventListener("abort", () => {
      if (ends !== "only_on_finish") {
        reject(signal.reason);
        finish(key);
      } else if (running.has(key)) {
        running.set(key, `${name} (stopping)`);
      }
    });
  });
}

/** Runs one attempt of a step. */
export async function runStep(plan: Fields, input: unknown, s: StepContext): Promise<unknown> {
  if ("beats" in plan) s.heartbeat(plan.beats);
  for (const item of plan.writes ?? []) await s.write(out, item);
  if (plan.ends) await waitForEnd(plan, s);
  if (s.attempt <= (plan.fails ?? 0)) {
    if (plan.retry_after) throw new RetryAfter(plan.retry_after);
    throw new (plan.is_final ? Refused : Declined)(`attempt ${s.attempt} of ${plan.name}`);
  }
  if (plan.echoes) return [s.key, s.attempt, input ?? null, s.details ?? null, s.headers];
  return "returns" in plan ? plan.returns : plan.name;
}

/** Runs one attempt of a completion's start function. */
export function handOut(plan: Fields, token: string, s: StepContext): void {
  if (s.attempt <= (plan.fails ?? 0)) throw new Declined(`attempt ${s.attempt} of ${plan.name}`);
  tokens.set(s.key, [plan.name, token]);
}
