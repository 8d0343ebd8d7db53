/** The TypeScript shapes of bench/shapes/catalog.py, on Fusee or on Restate. */

import assert from "node:assert/strict";

const SIZES_KB = [0, 1, 10, 100];
const times = (length, make) => Array.from({ length }, (_, at) => make(at));
const byKb = (make) => Object.fromEntries(SIZES_KB.map((kb) => [kb, make(kb)]));

function word(seed) {
  const digits = ((seed * 2654435761) % 36 ** 5).toString(36);
  return digits.replace(/\d/g, (digit) => "etaoinshrd"[digit]);
}

const words = (count, seed) => times(count, (at) => word(seed + at)).join(" ");
const line = (at) => ({
  sku: `SKU-${word(at)}`,
  title: words(6, 7 * at + 1),
  quantity: at % 9,
  price: ((at * 37) % 9999) / 100,
});
const OBJECTS = byKb((kb) => (kb ? { revision: 0, lines: times(10 * kb, line) } : { revision: 0 }));

/** Unrelated texts, one for each step of a run. Each begins with its revision. */
const TEXTS = byKb((kb) => times(11, (at) => `${at} ${words(167 * kb, 20011 * at)}`));
const revisionOf = (text) => Number.parseInt(text.slice(0, 2), 10);

const STEPS = {
  translate: async (text) => TEXTS[text.length < 50_000 ? 10 : 100][revisionOf(text) + 1],
  revise: async (value) => ({ ...value, revision: value.revision + 1 }),
  read: async ({ value, index }) => Number(value.lines[index].quantity === index % 9),
};

/** `call` runs a step with an input, `inline` runs it as a closure, and `all` waits for several. */
function workflowsOf({ call, inline, all }) {
  const reads =
    (run) =>
    async (ctx, { kb, steps }) => {
      const value = await call(ctx, "revise", OBJECTS[kb]);
      let sum = 0;
      for (let index = 0; index < steps; index++) sum += await run(ctx, "read", { value, index });
      return sum;
    };
  return {
    async chain(ctx, { kind, kb, steps }) {
      const isText = kind === "text";
      const name = isText ? "translate" : "revise";
      let value = isText ? TEXTS[kb][0] : OBJECTS[kb];
      for (let done = 0; done < steps; done++) value = await call(ctx, name, value);
      return isText ? revisionOf(value) : value.revision;
    },
    shared: reads(call),
    bound: reads(inline),
    async fan_out(ctx, { kb, steps }) {
      const values = await all(times(steps, () => call(ctx, "revise", OBJECTS[kb])));
      return values.reduce((sum, value) => sum + value.revision, 0);
    },
  };
}

async function onFusee({ dir, command }) {
  const { Engine, step, workflow } = await import("fusee");
  const defined = (define, functions) =>
    Object.fromEntries(Object.entries(functions).map(([name, code]) => [name, define(name, code)]));
  const steps = defined(step, STEPS);
  const functions = workflowsOf({
    call: (ctx, name, input) => ctx.step(steps[name], input),
    inline: (ctx, name, input) => ctx.step(name, () => STEPS[name](input)),
    all: (calls) => Promise.all(calls),
  });
  const workflows = defined(workflow, functions);
  const engine = await Engine.open({ dir, command, workflows: Object.values(workflows) });
  let lastRun = 1e8;
  return {
    run: (name, input) => engine.run(workflows[name], `${++lastRun}`, input),
    settle: () => engine.count("id = 'none'"), // The run store must catch up to answer.
    close: () => engine.close(),
  };
}

async function onRestate(settings) {
  const { serve } = await import("./restate.js");
  const call = (ctx, name, input) => ctx.run(name, () => STEPS[name](input));
  const handlersOf = ({ RestatePromise }) =>
    workflowsOf({ call, inline: call, all: (calls) => RestatePromise.all(calls) });
  return { run: await serve(settings, handlersOf, { kb: 0, steps: 1 }) };
}

/** Answers the requests that bench/shapes/program.py describes. */
export async function start(settings) {
  const { run, settle, close } = await (settings.ingress ? onRestate : onFusee)(settings);
  return {
    close,
    prepare: () => null,
    async round(name) {
      const { workflow, kind, kb, steps, clients, each } = settings.shapes[name];
      const client = async () => {
        for (let done = 0; done < each; done++) {
          assert.equal(await run(workflow, { kind, kb, steps }), steps);
        }
      };
      const began = performance.now();
      await Promise.all(times(clients, client));
      const seconds = (performance.now() - began) / 1000;
      await settle?.();
      return { operations: clients * each * steps, seconds };
    },
  };
}
