// A step worker for the pool "node". It follows docs/step-protocol.md, and needs only fetch.
// Usage: node worker.mjs [URL]. If the API needs a token, put it in STEP_TOKEN.

const url = process.argv[2] ?? "http://127.0.0.1:7118";
const worker = `node-${crypto.randomUUID()}`;
const SLOTS = 4;

const steps = {
  async render(invoice, { heartbeat }) {
    await heartbeat("formatting");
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
  const headers = process.env.STEP_TOKEN ? { authorization: `Bearer ${process.env.STEP_TOKEN}` } : {};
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

async function outcomeOf(token, call, signal) {
  const heartbeat = (details) => post("heartbeat", { token, details });
  try {
    const context = { key: call.key, details: call.details, signal, heartbeat };
    return { value: await steps[call.step](call.input, context) };
  } catch (error) {
    return { failure: failureOf(error, error instanceof RangeError) }; // Bad input stays bad.
  }
}

function failureOf(thrown, non_retryable) {
  const { name, message, stack } = thrown instanceof Error ? thrown : new Error(String(thrown));
  return { type: name, message: message.toWellFormed(), traceback: stack?.toWellFormed(), non_retryable };
}

// Send an outcome until it is decided. One that cannot be sent fails the step.
async function finish(token, outcome) {
  const send = async (outcome) => {
    let answer;
    do answer = await post("finish", { token, outcome, ...wants });
    while (answer.status === "pending");
    return answer;
  };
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
    const outcome = { ...(await outcomeOf(token, call, stop.signal)), partial: stop.signal.aborted };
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
