// A step worker for the pool "node". It follows docs/contribute/step-protocol.md, and needs only fetch.
// Usage: node worker.mjs [URL]. STEP_TOKEN has the API's token. By default it is that of your own
// engines on this machine.

import { readFileSync } from "node:fs";
import { homedir } from "node:os";

const state = process.env.XDG_STATE_HOME || `${homedir()}/.local/state`;
const apiToken = process.env.STEP_TOKEN || readFileSync(`${state}/fusee/web-token`, "utf8").trim();
const url = process.argv[2] ?? "http://127.0.0.1:7118";
const worker = `node-${crypto.randomUUID()}`;
const SLOTS = 4;

const steps = {
  async render(invoice, { heartbeat, write }) {
    await heartbeat("formatting");
    await write("progress", `formatting for ${invoice.locale}`);
    const money = new Intl.NumberFormat(invoice.locale, {
      style: "currency",
      currency: invoice.currency,
    });
    return `${invoice.customer} owes ${money.format(invoice.amount)}`;
  },
};

const running = new Map(); // By token, the AbortController of each attempt.
const wants = { pools: ["node"], steps: Object.keys(steps), slots: 1 };
const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

// Repeat a request until it is answered. Every answer may ask attempts to stop.
async function post(route, fields) {
  const headers = { authorization: `Bearer ${apiToken}` };
  const body = JSON.stringify({ worker, ...fields });
  for (; ; await sleep(500)) {
    let response, answer;
    try {
      const signal = AbortSignal.timeout(60_000);
      response = await fetch(`${url}/api/v1/steps/${route}`, { method: "POST", headers, body, signal });
      answer = await response.json();
    } catch {
      continue; // The engine is down or restarts.
    }
    if (response.ok) {
      for (const token of answer.stop) running.get(token)?.abort();
      return answer;
    }
    if (response.status < 500 && ![408, 409, 429].includes(response.status)) {
      throw Object.assign(new Error(answer.error.message), { status: response.status });
    }
  }
}

// Send a write or a finish until it is decided.
async function decided(route, fields) {
  let answer;
  do answer = await post(route, fields);
  while (answer.status === "pending");
  return answer;
}

async function outcomeOf(token, call, stop) {
  const heartbeat = (details) => post("heartbeat", { token, details });
  let written = 0;
  let lastWrite = Promise.resolve(); // Each write waits for the one before it.
  const write = (stream, value) =>
    (lastWrite = lastWrite.then(async () => {
      const answer = await decided("write", { token, first: written, items: [{ stream, value }] });
      if (answer.status === "refused") stop.abort();
      else written += 1;
    }));
  try {
    const context = { key: call.key, details: call.details, signal: stop.signal, heartbeat, write };
    const value = await steps[call.step](call.input, context);
    await lastWrite;
    return { value, written };
  } catch (error) {
    await lastWrite.catch(() => {});
    return { failure: failureOf(error, error instanceof RangeError), written }; // Bad input stays bad.
  }
}

function failureOf(thrown, non_retryable) {
  const { name, message, stack } = thrown instanceof Error ? thrown : new Error(String(thrown));
  return { type: name, message: message.toWellFormed(), traceback: stack?.toWellFormed(), non_retryable };
}

// An outcome that cannot be sent fails the step.
async function finish(token, outcome) {
  const send = (outcome) => decided("finish", { token, outcome, ...wants });
  return send(outcome).catch((error) => {
    if (![400, 413, undefined].includes(error.status)) throw error; // undefined: it has no JSON form.
    return send({ failure: failureOf(error, true), partial: outcome.partial });
  });
}

// Run one attempt after the other. The answer to a finish may bring the next.
async function fillSlot() {
  for (let next; ; ) {
    next ??= (await post("poll", wants)).attempts[0];
    if (!next) continue;
    const { token, call } = next;
    const stop = new AbortController();
    running.set(token, stop);
    const outcome = { ...(await outcomeOf(token, call, stop)), partial: stop.signal.aborted };
    const answer = await finish(token, outcome);
    running.delete(token);
    next = answer.attempts[0];
  }
}

// The API holds each of these polls for a third of a lease period, or until an attempt must stop.
async function renewLeases() {
  for (;;) await post("poll", { running: [...running.keys()] });
}

await Promise.all([renewLeases(), ...Array.from({ length: SLOTS }, fillSlot)]);
