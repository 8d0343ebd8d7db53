/** The shop's client of the payment service. */

import { NonRetryable, type StepContext } from "fusee";

const SERVICE = process.env.CHECKOUT_PAYMENTS_URL ?? "http://127.0.0.1:8100";

/** Requests a charge, a capture or a refund, and returns the service's ID for it. */
export async function pay(
  kind: "charge" | "capture" | "refund",
  body: Record<string, string | number>,
  s: StepContext,
): Promise<string> {
  const response = await fetch(`${SERVICE}/${kind}`, {
    method: "POST",
    // Every attempt of a step has the same key, also after a crash, so the money moves once.
    headers: { "content-type": "application/json", "idempotency-key": s.key },
    body: JSON.stringify(body),
    signal: s.signal,
  });
  if (response.ok) return ((await response.json()) as { id: string }).id;
  const text = `the payment service answered ${response.status}: ${await response.text()}`;
  throw response.status >= 500 ? new Error(text) : new NonRetryable(text);
}
