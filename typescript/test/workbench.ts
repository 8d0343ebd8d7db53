/** One engine for a file of tests, each of which brings its own workflow code. */

import { after, before } from "node:test";
import {
  type AnyWorkflow,
  type Context,
  type EngineOptions,
  type Run,
  type WorkflowOptions,
  workflow,
} from "fusee";
import { TestEngine } from "fusee/testing";
import { until } from "./support.js";

type Code<Output> = (ctx: Context<unknown>, input: unknown) => Promise<Output>;

let log = "";
const write = process.stderr.write.bind(process.stderr);
process.stderr.write = (text: string, ...rest: never[]) => {
  log += text;
  return write(text, ...rest);
};

/** Returns the entries that the log has for a run. */
export function logOf(run: Run): string[] {
  return log.split(/\n(?=\S)/).filter((entry) => entry.includes(`: ${run.id}/`));
}

/** Waits until the log has an entry for a run, and returns it. */
export function logged(run: Run, pattern: RegExp): Promise<string> {
  return until(() => logOf(run).find((entry) => pattern.test(entry)));
}

/** Registers a workflow for each of the options, and `others`. `options` are the engine's, and `open` may wrap the opening. */
export function workbench<Kind extends string>(
  kinds: Record<Kind, WorkflowOptions<unknown>>,
  {
    others = [] as AnyWorkflow[],
    options = {} as EngineOptions,
    open = (call: () => Promise<TestEngine>) => call(),
  } = {},
) {
  const codes = new Map<string, Code<unknown>>();
  const dispatch: Code<unknown> = (ctx, input) => (codes.get(ctx.id) as Code<unknown>)(ctx, input);
  const workflows = Object.entries<WorkflowOptions<unknown>>(kinds).map(([name, options]) =>
    workflow(name, dispatch, options),
  );
  const openWith = (more: EngineOptions) =>
    open(() => TestEngine.open({ ...options, ...more, workflows: [...workflows, ...others] }));
  const startOn =
    (engineOf: () => TestEngine | Promise<TestEngine>) =>
    async <Output>(kind: Kind, code: Code<Output>, input?: unknown): Promise<Run<Output>> => {
      const id = `run-${codes.size}`;
      codes.set(id, code);
      const chosen = workflows.find(({ name }) => name === kind) as AnyWorkflow;
      return (await (await engineOf()).start(chosen, id, input)) as Run<Output>;
    };
  let engine: TestEngine;
  let opening: Promise<TestEngine> | undefined;
  const lenientEngine = () => (opening ??= openWith({ strict: false }));
  before(async () => {
    engine = await openWith({});
  });
  after(() => Promise.all([engine.close(), opening?.then((lenient) => lenient.close())]));
  return {
    engine: () => engine,
    start: startOn(() => engine),
    /** A second engine without `strict`, for what a warning lets a run do. It opens at its first use. */
    lenient: { engine: lenientEngine, start: startOn(lenientEngine) },
  };
}
