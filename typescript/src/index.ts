/**
 * Durable workflows in TypeScript. Begin with {@link workflow}, {@link step} and {@link Engine}.
 *
 * @module fusee
 */

/// <reference lib="esnext.disposable" preserve="true" />

export { Client, type StartedRun, type StartOptions } from "./client/client.js";
export type * from "./client/reports.js";
export type {
  Calendar,
  Limits,
  Overlap,
  Queues,
  ScheduleOptions,
  Schedules,
} from "./client/resources.js";
export type {
  Abortable,
  AcceptedUpdate,
  ResetOptions,
  Run,
  SentSignal,
  StreamEvent,
} from "./client/run.js";
export { voids } from "./client/run.js";
export type { HttpOptions } from "./client/transport.js";
export { registerConverter } from "./converters.js";
export type {
  AnyStep,
  AnyWorkflow,
  Query,
  Signal,
  Step,
  Stream,
  Update,
  Workflow,
  WorkflowOptions,
  WorkflowRef,
} from "./definitions.js";
export {
  pythonWorkflow,
  query,
  remoteStep,
  remoteWorkflow,
  signal,
  step,
  stream,
  update,
  workflow,
} from "./definitions.js";
export type { DiagnosticAction } from "./diagnostics.js";
export { Engine, type EngineOptions } from "./engine.js";
export * from "./errors.js";
export { registerError } from "./failures.js";
export type {
  Duration,
  Limit,
  Queue,
  QueueSettings,
  Retry,
  RunOptions,
  Search,
  StepOptions,
} from "./options.js";
export type { ContextPropagator } from "./propagator.js";
export type { Schema } from "./schema.js";
export type { StepContext } from "./steps/attempt.js";
export type { ServeOptions } from "./steps/served.js";
export { StepWorker, type StepWorkerOptions } from "./steps/worker.js";
export type {
  Cancellable,
  Child,
  ChildOptions,
  Completion,
  CompletionOptions,
  Context,
  ExternalRun,
  UpdateHandlers,
} from "./workflow/context.js";
