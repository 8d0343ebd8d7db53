/** Definitions: the named and typed things that workflow code and its callers share. */

import { diagnoseDefinition } from "./diagnostics.js";
import type { ErrorClass } from "./failures.js";
import { declared } from "./json-schemas.js";
import { checkOptions, type Duration, type Queue, type StepOptions } from "./options.js";
import type { Schema } from "./schema.js";
import type { StepContext } from "./steps/attempt.js";
import { threadModule } from "./steps/threads/messages.js";
import type { Context } from "./workflow/context.js";

declare const types: unique symbol;

interface Definition<Kind extends string, Input, Output> {
  readonly kind: Kind;
  readonly name: string;
  readonly schema?: Schema<unknown> | undefined;
  /** Carries the types for the compiler. It does not exist at run time. */
  readonly [types]?: (input: Input) => Output;
}

/** The arguments of a call: its input, which `void` makes optional, and then its options. */
export type Arguments<Input, Options> = void extends Input
  ? [input?: Input, options?: Options]
  : [input: Input, options?: Options];

/** Checks the input of a definition. */
export interface Checked<Input> {
  /** A Standard Schema. The run gets what the schema returns. */
  schema?: Schema<Input>;
}

interface Threaded {
  /** Runs the function in a worker thread. Give the module that exports the step: `import.meta.url` or `__filename`. */
  thread?: string | URL;
}

export interface WorkflowOptions<Input> extends Checked<Input> {
  /** The default is `"1"`. */
  version?: string;
  /** How long the engine keeps a run after its end, or `null` for ever. */
  retention?: Duration | null;
  /** The queue in which the workflow's runs wait. */
  queue?: Queue;
  /** An error of these classes holds the run until you deploy other code, instead of failing it. */
  holdOn?: readonly ErrorClass[];
  /**
   * With `true`, a cancelled run or a lost branch of `ctx.race` begins nothing outside `ctx.shield`.
   * With `false`, it may go on. Without the option it may too, and the log warns.
   */
  stopOnCancel?: boolean;
}

/** A workflow that a client can start, whether or not this program has its code. */
export interface WorkflowRef<Input, Output> extends Definition<"workflow", Input, Output> {
  readonly version?: string;
  /** Whether the input is an object with the arguments of a Python function. */
  readonly hasNamedArguments?: boolean;
}

export interface Workflow<Input, Output> extends WorkflowRef<Input, Output> {
  readonly version: string;
  readonly options: WorkflowOptions<unknown>;
  readonly code: (ctx: Context<Input>, input: Input) => Promise<Output>;
}

export interface Step<Input, Output> extends Definition<"step", Input, Output> {
  readonly options: StepOptions;
  /** The URL of the module from which a thread loads the step. */
  readonly thread?: string | undefined;
  /** Absent if only a step worker has the function. */
  readonly code?: (input: Input, s: StepContext) => Output | Promise<Output>;
}

export interface Signal<Value> extends Definition<"signal", Value, Value> {}
export interface Query<Input, Output> extends Definition<"query", Input, Output> {}
export interface Update<Input, Output> extends Definition<"update", Input, Output> {}
export interface Stream<Item> extends Definition<"stream", Item, Item> {}

// biome-ignore lint/suspicious/noExplicitAny: a list holds workflows of different input types.
export type AnyWorkflow = Workflow<any, unknown>;
export type AnyStep = Step<never, unknown>;

const WORKFLOW_OPTIONS = ["version", "retention", "queue", "holdOn", "schema", "stopOnCancel"];

function named<Kind extends string>(kind: Kind, name: string): { kind: Kind; name: string } {
  if (typeof name !== "string" || name === "" || !name.isWellFormed()) {
    throw new TypeError(`the first argument of ${kind}() must be its name`);
  }
  return { kind, name };
}

/** A definition without code still serves a client in JavaScript. */
function checkCode(kind: string, code: unknown): void {
  if (code === undefined || typeof code === "function") return;
  throw new TypeError(`the second argument of ${kind}() must be its function; options come last`);
}

function schemaOf(kind: string, options: Checked<unknown>): Schema<unknown> | undefined {
  checkOptions(`${kind}()`, options, ["schema"]);
  return options.schema;
}

/**
 * Defines a workflow. Its code must be deterministic, and await only what `ctx` returns.
 *
 * @example
 * ```ts
 * const checkout = workflow("checkout", (ctx, cents: number) => ctx.step(charge, cents), {
 *   stopOnCancel: true,
 * });
 * ```
 */
export function workflow<Input = void, Output = void>(
  name: string,
  code: (ctx: Context<Input>, input: Input) => Promise<Output>,
  options: WorkflowOptions<Input> = {},
): Workflow<Input, Output> {
  const definition = named("workflow", name);
  checkCode("workflow", code);
  checkOptions("workflow()", options, WORKFLOW_OPTIONS);
  const { version = "1", schema, stopOnCancel = false } = options;
  if (typeof stopOnCancel !== "boolean") {
    throw new TypeError(`stopOnCancel must be true or false, not ${stopOnCancel}`);
  }
  const holdOn = options.holdOn ?? [];
  if (!Array.isArray(holdOn) || holdOn.some((one) => typeof one !== "function")) {
    const text = `holdOn of the workflow ${name} must be a list of error classes; look for a circular import`;
    diagnoseDefinition("invalid-hold-on", text);
  }
  return { ...definition, version, schema, options, code };
}

/**
 * Declares a workflow whose code is in another program, such as another fleet. A start or a child
 * takes its newest version.
 *
 * @example
 * ```ts
 * const campaign = remoteWorkflow<string, number>("campaign");
 * const sent = await ctx.child(campaign, "campaign-7", "spring");
 * ```
 */
export function remoteWorkflow<Input = void, Output = void>(
  name: string,
  options: Checked<Input> = {},
): WorkflowRef<Input, Output> {
  return { ...named("workflow", name), schema: schemaOf("remoteWorkflow", options) };
}

/** Declares a workflow of a Python application for a client. `Input` has its arguments by name. */
export function pythonWorkflow<Input extends object | void = void, Output = void>(
  name: string,
  options: Checked<Input> = {},
): WorkflowRef<Input, Output> {
  const schema = schemaOf("pythonWorkflow", options);
  return { ...named("workflow", name), schema, hasNamedArguments: true };
}

/**
 * Defines a step: a function with side effects, whose input and outcome the engine records.
 *
 * @example
 * ```ts
 * const download = step(
 *   "download",
 *   async (url: string, s) => (await fetch(url, { signal: s.signal })).text(),
 *   { retry: { attempts: 5 }, timeout: "30s" },
 * );
 * ```
 */
export function step<Input = void, Output = void>(
  name: string,
  code: (input: Input, s: StepContext) => Output | Promise<Output>,
  { schema, thread, ...options }: StepOptions & Checked<Input> & Threaded = {},
): Step<Input, Output> {
  const definition = named("step", name);
  checkCode("step", code);
  return { ...definition, schema, thread: threadModule(thread), options, code };
}

/** Declares a step that a step worker runs, in any language. */
export function remoteStep<Input = void, Output = void>(
  name: string,
  options: StepOptions & { pool: string },
): Step<Input, Output> {
  return { ...named("step", name), options };
}

/**
 * Defines a signal: a message to a run.
 *
 * @example
 * ```ts
 * const approved = signal<boolean>("approved");
 * const answer = await ctx.waitFor(approved, { timeout: "3d" }); // in the workflow
 * await engine.get("order-1").signal(approved, true); // in the caller
 * ```
 */
export function signal<Value = void>(name: string, options: Checked<Value> = {}): Signal<Value> {
  return declared({ ...named("signal", name), schema: schemaOf("signal", options) });
}

/**
 * Defines a query, which reads the state of a run.
 *
 * @example
 * ```ts
 * const stage = query<void, string>("stage");
 * ctx.onQuery(stage, () => "packing"); // in the workflow
 * console.log(await engine.get("order-1").query(stage)); // in the caller
 * ```
 */
export function query<Input, Output>(
  name: string,
  options: Checked<Input> = {},
): Query<Input, Output> {
  return declared({ ...named("query", name), schema: schemaOf("query", options) });
}

/**
 * Defines an update, which changes a run and returns a result.
 *
 * @example
 * ```ts
 * const tip = update<number, string>("tip");
 * ctx.onUpdate(tip, { handle: (cents) => ctx.step(charge, cents) }); // in the workflow
 * const payment = await engine.get("order-1").update(tip, 200); // in the caller
 * ```
 */
export function update<Input, Output>(
  name: string,
  options: Checked<Input> = {},
): Update<Input, Output> {
  return declared({ ...named("update", name), schema: schemaOf("update", options) });
}

/**
 * Defines a stream, which carries items from a run to its readers.
 *
 * @example
 * ```ts
 * const progress = stream<string>("progress");
 * ctx.write(progress, "packing"); // in the workflow
 * console.log(await engine.get("order-1").latest(progress)); // in the caller
 * ```
 */
export function stream<Item>(name: string): Stream<Item> {
  return named("stream", name);
}

/** Returns the name of a definition, and throws if it is of another kind or none at all. */
export function nameOf(definition: { kind: string; name: string }, kind: string): string {
  if (definition?.kind === kind) return definition.name;
  throw new TypeError(`this call needs a ${kind}, as ${kind}("name", ...) returns it`);
}
