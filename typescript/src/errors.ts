/** The errors of Fusee. They have the names and the meanings of Python's exceptions. */

import type { Duration } from "./options.js";

/** An error whose `name` is that of its class. */
class NamedError extends Error {
  constructor(message?: string, options?: ErrorOptions) {
    super(message, options);
    Object.defineProperty(this, "name", {
      value: new.target.name,
      writable: true,
      configurable: true,
    });
  }
}

/** The base of the engine's errors. One without a class of its own has its kind in `name`. */
export class FuseeError extends NamedError {}

/** The engine cannot serve a call. `name` may say why, such as `NoQuorum` or `StorageFull`. */
export class EngineError extends FuseeError {}

/** The engine has closed, or its host has ended. */
export class EngineStopped extends EngineError {}

/** A setting is wrong, or the host cannot be started. */
export class ConfigError extends EngineError {}

/** Another engine has the directory open. */
export class DirectoryLocked extends EngineError {}

/** The call may have taken effect. Repeat it with the same ID to find out. */
export class OutcomeUnknown extends EngineError {}

/** The engine has refused a start. */
export class StartError extends FuseeError {}

/** No workflow of this name and version is registered. */
export class UnknownWorkflow extends StartError {}

/** A run of this ID is open. */
export class AlreadyRunning extends StartError {}

/** A run of this ID has ended, and `reuse` allows no other. */
export class AlreadyFinished extends StartError {}

/** An input does not fit its schema or its parameters. */
export class PayloadMismatch extends StartError {}

/** The state of a run forbids a call, or the run has no result. */
export class WorkflowError extends FuseeError {}

/** There is no such run. */
export class RunNotFound extends WorkflowError {}

/** There is no such schedule. */
export class ScheduleNotFound extends RunNotFound {}

/** The call needs a run that has ended. */
export class StillRunning extends WorkflowError {}

/** The engine cannot reset the run to this position. */
export class ResetRefused extends WorkflowError {}

/** The reset would repeat effects, and needs `repeatEffects`. */
export class ResetNotConfirmed extends ResetRefused {}

/** The call needs an open run. */
export class WorkflowFinished extends WorkflowError {}

/** The run has failed. `cause` is the error that its code threw. */
export class WorkflowFailed extends WorkflowError {}

/** The run was cancelled. */
export class WorkflowCancelled extends WorkflowError {}

/** The run was terminated. */
export class WorkflowTerminated extends WorkflowError {}

/** The run has passed its time limit. */
export class WorkflowTimedOut extends WorkflowError {}

/** The engine holds the run, so its code cannot answer. */
export class RunHeld extends WorkflowError {}

/** An operation has failed for a reason that the engine reports. */
export class StepError extends FuseeError {}

/** A step has failed with an error that cannot be rebuilt. */
export class StepFailed extends StepError {}

/** The last attempt of a step has failed. `cause` is its error. */
export class RetriesExhausted extends StepError {}

/** An attempt has passed its time limit. */
export class StepTimeout extends StepError {}

/** An attempt has sent no heartbeat in time. */
export class HeartbeatTimeout extends StepError {}

/** The step workers that took an attempt have fallen silent. */
export class StepWorkerLost extends StepError {}

/** No step worker has taken an attempt within `poolTimeout`. No retry policy repeats the step. */
export class PoolTimeout extends StepError {}

/** An attempt of a step with `atMostOnce` may have begun, and its outcome is unknown. */
export class StepInterrupted extends StepError {}

/** A step has written more than the streams of its run may hold. */
export class StreamLimitExceeded extends StepError {}

/** The holder of a completion token has reported a failure. */
export class CompletionFailed extends StepError {}

/** The engine has asked a step to stop. It is the reason of the step's `signal`. */
export class StepCancelled extends StepError {}

/** A signal, query, update or completion has failed. */
export class MessageError extends FuseeError {}

/** The run has no handler of this name. */
export class UnknownHandler extends MessageError {}

/** The handler of a query has thrown. */
export class QueryFailed extends MessageError {}

/** The validator of an update has thrown, so the run has not changed. */
export class UpdateRejected extends MessageError {}

/** The handler of an update has thrown. */
export class UpdateFailed extends MessageError {}

/** No operation has this token. */
export class CompletionNotFound extends MessageError {}

/** The operation of this token has ended. */
export class CompletionClosed extends MessageError {}

/** The run or its queue has too much waiting. Repeat the call later. */
export class Backlogged extends MessageError {}

/** The query of a list or a count is malformed. */
export class BadQuery extends FuseeError {}

/** A value cannot be stored or read. */
export class PayloadError extends FuseeError {}

/** A value would not come back equal. The message has the path of the field. */
export class EncodeError extends PayloadError {}

/** A stored value cannot be read. */
export class DecodeError extends PayloadError {}

/** A value is larger than the engine stores. */
export class PayloadTooLarge extends PayloadError {}

/** Workflow code has broken a rule. */
export class CodeError extends FuseeError {}

/** A query handler, a validator or a predicate has tried to change the run. */
export class ReadOnlyViolation extends CodeError {}

/** The run cannot continue as new while a step is pending. */
export class PendingAtContinue extends CodeError {}

/** The run or an operation was cancelled. Let it pass after you have cleaned up. */
export class CancelledError extends NamedError {}

/** A step throws this, or a subclass, to end its retries. */
export class NonRetryable extends NamedError {}

/** A step throws this to set the delay before its next attempt. */
export class RetryAfter extends NamedError {
  constructor(
    readonly delay: Duration,
    options?: ErrorOptions,
  ) {
    super(`retry after ${delay}`, options);
  }
}
