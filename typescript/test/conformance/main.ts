/** Answers the requests of the conformance suite's runner. conformance/README.md defines them. */

import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import {
  type AnyWorkflow,
  Engine,
  FuseeError,
  type Queue,
  query,
  StepWorker,
  signal,
  step,
  update,
  workflow,
} from "fusee";
import { Bug, Interpreter, namesOf, optionsOf } from "./interpreter.js";
import { type Fields, finish, out, running, runStep, tokens } from "./steps.js";

const workflows = new Map<string, AnyWorkflow>();
let engine: Engine;

async function open({ dir, config, code, queues }: Fields): Promise<void> {
  for (const key of new Set(Object.values<Fields>(code).flatMap(Object.keys))) {
    const [name = "", version] = key.split("@");
    const defined = workflow<unknown, unknown>(
      name,
      (ctx, input) => {
        const program = code[ctx.id.split("-")[0] as string][key];
        return new Interpreter(ctx, workflows).main(program, input);
      },
      { version, holdOn: [Bug], stopOnCancel: false },
    );
    workflows.set(key, defined);
  }
  engine = await Engine.open({
    dir,
    config,
    workflows: [...workflows.values()],
    queues: queues.map(optionsOf) as Queue[],
  });
}

async function start(request: Fields): Promise<void> {
  const { id, input, value } = request;
  const defined = workflows.get("main") as AnyWorkflow;
  const options = optionsOf(request.options);
  if (!request.signal) await engine.start(defined, id, input, options);
  else
    await engine.signalWithStart(
      defined,
      id,
      input,
      signal<unknown>(request.signal),
      value,
      options,
    );
}

async function sendUpdate(request: Fields): Promise<unknown> {
  const accepting = engine
    .get(request.id)
    .startUpdate(update<unknown, unknown>(request.name), request.value, {
      updateId: request.update_id,
    });
  if (request.is_deferred) return null;
  const accepted = await accepting;
  return request.waits ? accepted.result() : null;
}

async function read({ id }: Fields): Promise<unknown> {
  const items: unknown[] = [];
  for await (const event of engine.get(id).read(out)) {
    if (event.type === "item") items.push(event.value);
  }
  return items;
}

async function list(it: Fields): Promise<string[]> {
  const ids: string[] = [];
  for await (const run of engine.list(it.query)) ids.push(run.id);
  return ids;
}

async function held({ id }: Fields): Promise<unknown> {
  await answer({ call: "query", id, name: "state" }); // It loads a parked run.
  for (; ; await sleep(10)) {
    const info = await engine.get(id).describe();
    if (info.held || info.closedAt)
      return info.held && [info.held, info.heldText?.split(/\n| at /)[0]];
  }
}

async function schedule(it: Fields): Promise<unknown> {
  const { schedules } = engine;
  if (it.action === "put") {
    const defined = workflows.get("main") as AnyWorkflow;
    return void (await schedules.put(it.name, it.when, defined, it.input, optionsOf(it.options)));
  }
  if (it.action !== "backfill") return schedules[it.action as "trigger" | "delete"](it.name);
  const period = { start: new Date(it.start_ms), end: new Date(it.end_ms) };
  return (await schedules.backfill(it.name, period)).accepted;
}

function work({ url, pool, steps }: Fields): void {
  const define = (plan: Fields) => step(plan.name, (given: unknown, s) => runStep(plan, given, s));
  StepWorker.start({ url, pool, steps: steps.map(define) });
}

type Action = "cancel" | "terminate" | "pause" | "resume" | "retry";

const calls: Record<string, (request: Fields) => unknown> = {
  open,
  start,
  read,
  list,
  held,
  schedule,
  work,
  queue: ({ action, name, options }) =>
    action === "set"
      ? engine.queues.set(name, optionsOf(options))
      : engine.queues[action as "pause" | "resume"](name),
  update: sendUpdate,
  look: () => ({ running: Object.fromEntries(running), tokens: Object.fromEntries(tokens) }),
  finish: ({ key }) => finish(key),
  signal: async (it) => void (await engine.get(it.id).signal(signal<unknown>(it.signal), it.value)),
  query: ({ id, name, value }) => engine.get(id).query(query<unknown, unknown>(name), value),
  complete: ({ token, value }) => engine.complete(token, value),
  fail: ({ token, message }) => engine.fail(token, message),
  heartbeat: ({ token, details }) => engine.heartbeat(token, details),
  control: async ({ id, action, reason }) => void (await engine.get(id)[action as Action](reason)),
  reset: async ({ id, to }) => void (await engine.get(id).reset({ to, repeatEffects: true })),
  describe: async ({ id }) => void (await engine.get(id).describe()),
  result: ({ id }) => engine.get(id).result(),
};

async function answer(request: Fields): Promise<unknown> {
  try {
    return await (calls[request.call] as (request: Fields) => unknown)(request);
  } catch (error) {
    if (!(error instanceof FuseeError) || request.call === "open") throw error;
    return { error: namesOf(error) };
  }
}

for await (const line of createInterface(process.stdin)) {
  const [number, request] = JSON.parse(line);
  void answer(request).then((result) => console.log(JSON.stringify([number, result])));
}
process.exit(); // The runner has ended, and some steps would wait for it for ever.
