"""The exceptions that Fusee raises. Each message says what happened and what to do about it.

    FuseeError
    ├─ EngineError     a problem with the engine or its directory
    ├─ StartError      a start was refused, and nothing was recorded
    ├─ WorkflowError   a run has no result, or does not exist
    ├─ StepError       a step ended without a result
    ├─ MessageError    a signal, query, update or completion failed
    ├─ BadQuery        a search query is invalid
    ├─ PayloadError    a value could not be encoded or decoded
    └─ CodeError       workflow code did something that cannot be replayed

Step functions raise `NonRetryable` and `RetryAfter` to control retries. The validator of an update
raises `Reject`.

Journals store these classes as `fusee.base.errors:Name`. Never move or rename one.
"""

from collections.abc import Sequence
from typing import Any
lazy from datetime import timedelta

from fusee.base.durations import seconds


class FuseeError(Exception):
    """The base class of every error that Fusee raises."""


# ---------------------------------------------------------------- engine


class EngineError(FuseeError):
    """The engine or its data directory cannot serve the request."""


class EngineStopped(EngineError):
    """The engine has stopped. A call that was not acknowledged may or may not have taken effect.

    Attributes:
        cause: The failure that stopped the engine, or None after a normal close.
    """

    def __init__(
        self, message: str = "the engine is closed", cause: BaseException | None = None
    ) -> None:
        super().__init__(message)
        self.cause = cause


class DirectoryLocked(EngineError):
    """Another process has the data directory open.

    Attributes:
        pid: The ID of that process, or 0 if it is unknown.
        host: The name of its host, or an empty string if it is unknown.
    """

    def __init__(self, message: str, pid: int = 0, host: str = "") -> None:
        super().__init__(message)
        self.pid = pid
        self.host = host


class ConfigError(EngineError, ValueError):
    """The configuration is invalid. The message names the line or variable, and the fix."""


class DirectoryRefused(EngineError):
    """The path cannot be opened as a data directory. The message says why, and what to do."""


class AcknowledgedDataLost(EngineError):
    """The log shows that acknowledged data is missing or damaged, so the engine did not open.

    Attributes:
        positions: The segment file, byte offset and op number of each affected place.
    """

    def __init__(self, message: str, positions: Sequence[str] = ()) -> None:
        super().__init__(message)
        self.positions = tuple(positions)


class RunStoreDamaged(EngineError):
    """The run store is corrupt, and the engine has stopped using it.

    The message names the affected run or file. If the log still reaches back to its first batch,
    the next open rebuilds the store from the log.
    """


class StorageFull(EngineError):
    """The disk is nearly full. Runs in progress may finish, but new runs are refused."""


class ForkedEngine(EngineError):
    """The engine was opened before os.fork() and belongs to the parent process."""


class Overloaded(EngineError):
    """Too much work is waiting for the disk. Nothing was recorded; try again later."""


class NotPrimary(EngineError):
    """This replica is not the primary.

    Attributes:
        primary: The primary's slot, or None if there is no known primary.
    """

    def __init__(self, message: str, primary: int | None = None) -> None:
        super().__init__(message)
        self.primary = primary


class NotInitialised(EngineError):
    """This replica belongs to no group, and did not join one before the call timed out.

    Create the group with `fusee cluster init`.
    """


class UnknownLimit(EngineError):
    """The engine knows no limit of this name and kind. Nothing was changed."""


class UnknownQueue(EngineError):
    """The engine knows no such queue, or the call needs one. Nothing was done."""


class UpgradeRequired(EngineError):
    """The call needs a format level that the group has not committed yet. Nothing was recorded."""


class NoQuorum(EngineError):
    """No primary answered in time, or this replica was replaced. The call had no effect."""


class OutcomeUnknown(EngineError):
    """The call may or may not have taken effect.

    Repeat it with the same request or signal ID, and it is applied at most once.

    Attributes:
        request_id: The ID to use for the retry.
    """

    def __init__(self, message: str, request_id: str) -> None:
        super().__init__(message)
        self.request_id = request_id


# ---------------------------------------------------------------- start


class StartError(FuseeError):
    """A start was refused, and nothing was recorded."""


class UnknownWorkflow(StartError):
    """No workflow of this name and version is registered with the engine."""


class AlreadyRunning(StartError):
    """A run with this ID is still open.

    Attributes:
        run: The handle of the open run.
    """

    def __init__(self, message: str, run: Any = None) -> None:
        super().__init__(message)
        self.run = run


class AlreadyFinished(StartError):
    """A run with this ID has finished, and the reuse policy forbids another.

    Attributes:
        run: The handle of the finished run. If that is deleted, its calls raise `RunNotFound`.
    """

    def __init__(self, message: str, run: Any = None) -> None:
        super().__init__(message)
        self.run = run


class ChildLimitExceeded(StartError):
    """A child was not started: its parent has too many open children, or is nested too deeply.

    Or the child could never begin, because its ancestors have all slots of its queue or its key.
    """


class PayloadMismatch(StartError):
    """The arguments of a start do not match the workflow's registered signature."""


# ---------------------------------------------------------------- workflow


class WorkflowError(FuseeError):
    """A run has no result, does not exist, or is in the wrong state for the call."""


class RunNotFound(WorkflowError):
    """No such run exists. It was never started, or it was deleted.

    Attributes:
        gone: The number of the deleted run, or 0 if none is known.
    """

    def __init__(self, message: str, gone: int = 0) -> None:
        super().__init__(message)
        self.gone = gone


class ScheduleNotFound(RunNotFound):
    """No schedule has this name. It was never created, or it was deleted."""


class ReservedId(WorkflowError, ValueError):
    """The workflow ID belongs to Fusee's own runs, which do not take this call."""


class StillRunning(WorkflowError):
    """The run cannot be deleted, because it is open or an open run needs it."""


class ResetRefused(WorkflowError):
    """The run cannot be reset or retried as requested. Nothing was changed."""


class ResetNotConfirmed(ResetRefused):
    """The reset would run operations with effects again. The message names them."""


class WorkflowFinished(WorkflowError):
    """The run has finished, so it accepts no more messages and cannot be cancelled."""


class WorkflowFailed(WorkflowError):
    """The workflow raised an exception. `__cause__` is that exception, rebuilt from the journal."""


class WorkflowCancelled(WorkflowError):
    """The run was cancelled.

    Attributes:
        reason: The reason that was given with the request, or "".
    """

    def __init__(self, message: str = "", reason: str = "") -> None:
        super().__init__(message)
        self.reason = reason


class WorkflowTerminated(WorkflowError):
    """The run was terminated, without giving its code a chance to clean up.

    Attributes:
        reason: The reason that was given with the request, or "".
    """

    def __init__(self, message: str = "", reason: str = "") -> None:
        super().__init__(message)
        self.reason = reason


class WorkflowTimedOut(WorkflowError, TimeoutError):
    """The run reached its time limit."""


class RunHeld(WorkflowError):
    """The run is held: it cannot continue until an operator fixes the cause.

    Attributes:
        reason: The cause, as in the `held` field of `describe()`.
    """

    def __init__(self, message: str, reason: str = "") -> None:
        super().__init__(message)
        self.reason = reason


# ---------------------------------------------------------------- step


class StepError(FuseeError):
    """A step ended without a result."""


class StepFailed(StepError):
    """A step raised an exception whose class cannot be rebuilt in this process.

    Attributes:
        type: The original class, as "module:qualname".
        message: The text of the original exception.
    """

    def __init__(self, message: str, type: str = "") -> None:
        super().__init__(message)
        self.type = type
        self.message = message


class RetriesExhausted(StepError):
    """The last attempt that a step's `Retry` policy allows has failed.

    Attributes:
        attempts: The number of attempts that were made.
        last: The exception of the last attempt.
    """

    def __init__(self, message: str, attempts: int = 0, last: BaseException | None = None) -> None:
        super().__init__(message)
        self.attempts = attempts
        self.last = last


class StepTimeout(StepError, TimeoutError):
    """One attempt of a step ran longer than its timeout."""


class HeartbeatTimeout(StepError, TimeoutError):
    """One attempt of a step, or an awaited completion, sent no heartbeat in time."""


class StepWorkerLost(StepError):
    """Several step workers in a row died or were cut off while they ran one attempt of a step."""


class PoolTimeout(StepError, TimeoutError):
    """No step worker took an attempt within `pool_timeout`. No retry policy repeats the step."""


class StepInterrupted(StepError):
    """An attempt of an at-most-once step may have begun, and its outcome is unknown."""


class StreamLimitExceeded(StepError):
    """A step's items would pass a bound of its run's streams. No retry policy repeats the step."""


class CompletionFailed(StepError):
    """The holder of a completion token has failed the operation with this message."""


class StepCancelled(StepError):
    """A step was cancelled.

    Attributes:
        spontaneous: True if the step raised `CancelledError` although Fusee did not cancel it.
    """

    def __init__(self, message: str, spontaneous: bool = False) -> None:
        super().__init__(message)
        self.spontaneous = spontaneous


# ---------------------------------------------------------------- message


class MessageError(FuseeError):
    """A signal, query, update or completion could not be delivered or answered."""


class UnknownHandler(MessageError):
    """The run has no handler with this name.

    Attributes:
        known: The names of the handlers that it has.
    """

    def __init__(self, message: str, known: Sequence[str] = ()) -> None:
        super().__init__(message)
        self.known = tuple(known)


class QueryFailed(MessageError):
    """The query handler raised, or its answer cannot be sent; `__cause__` is the exception."""


class UpdateRejected(MessageError):
    """The run did not accept the update, so its handler did not run.

    If a validator refused it, `__cause__` is the validator's exception.

    Attributes:
        type: The class name of that exception, or "Finishing" if the workflow had already ended.
        run: The handle of the run.
    """

    def __init__(self, message: str = "", type: str = "", run: Any = None) -> None:
        super().__init__(message)
        self.type = type
        self.run = run


class UpdateFailed(MessageError):
    """The run accepted the update, but its handler did not return; `__cause__` says why."""


class CompletionNotFound(MessageError):
    """No completion has this token: it is malformed or wrong, or its run was deleted."""


class CompletionClosed(MessageError):
    """The token's operation already has an outcome, or its run has ended.

    Attributes:
        outcome: "completed", "failed", "timed_out", "cancelled" or "run_ended".
    """

    def __init__(self, message: str = "", outcome: str = "") -> None:
        super().__init__(message)
        self.outcome = outcome


class Backlogged(MessageError):
    """The run has too many unread signals, or updates in flight; this one was not accepted."""


# ---------------------------------------------------------------- search


class BadQuery(FuseeError, ValueError):
    """A search query or its cursor is invalid. The message points to the mistake.

    Attributes:
        at: The offset of the mistake in the query.
    """

    def __init__(self, message: str, at: int = 0) -> None:
        super().__init__(message)
        self.at = at


# ---------------------------------------------------------------- payload


class PayloadError(FuseeError):
    """A value could not be encoded as a payload, or a payload could not be decoded."""


class EncodeError(PayloadError, TypeError):
    """A value cannot be encoded as a payload. The message names the fix."""


class DecodeError(PayloadError, ValueError):
    """A payload does not match the type that it is decoded as."""


class KeyMissing(PayloadError):
    """A payload is encrypted with a key that this process does not have.

    Attributes:
        key_id: The ID of that key.
    """

    def __init__(self, message: str, key_id: str = "") -> None:
        super().__init__(message)
        self.key_id = key_id


class PayloadTooLarge(PayloadError):
    """A payload is over the size limit.

    Attributes:
        size: The payload's size in bytes. For a far larger result, it may be twice the limit.
        limit: The limit in bytes.
        where: A description of the value that is too large.
    """

    def __init__(self, message: str, size: int = 0, limit: int = 0, where: str = "") -> None:
        super().__init__(message)
        self.size = size
        self.limit = limit
        self.where = where


# ---------------------------------------------------------------- code


class CodeError(FuseeError):
    """Workflow code did something that cannot be replayed."""


class NonDeterminism(CodeError):
    """During replay, the code called a different operation than the journal recorded.

    Attributes:
        position: The operation's position in the journal.
        recorded: The operation that the journal recorded.
        called: The operation that the code called.
        source: The location of the call in the code, if known.
    """

    def __init__(
        self,
        message: str,
        position: int = 0,
        recorded: str = "",
        called: str = "",
        source: str = "",
    ) -> None:
        super().__init__(message)
        self.position = position
        self.recorded = recorded
        self.called = called
        self.source = source


class IllegalInWorkflow(CodeError):
    """Workflow code used something that belongs in a step, such as a socket, thread or process."""


class ReadOnlyViolation(CodeError):
    """A query handler, validator, predicate or read-only step tried to change something."""


class PendingAtContinue(CodeError):
    """A run cannot continue as new while some of its steps are still running.

    Attributes:
        steps: The names of those steps.
    """

    def __init__(self, message: str, steps: Sequence[str] = ()) -> None:
        super().__init__(message)
        self.steps = tuple(steps)


# ---------------------------------------------------------------- raised by users


class NonRetryable(Exception):
    """Raise this, or a subclass, in a step to fail the step without further attempts."""


class Reject(Exception):
    """Raise this in the validator of an update to refuse the update with a message."""


class RetryAfter(Exception):
    """Raise this in a step to set the delay before the next attempt.

    Args:
        delay: The delay, as seconds, a timedelta or a string such as "30s". The attribute `delay`
            holds it in seconds.
        message: The error's text. The default states the delay.

    Raises:
        ValueError: `delay` is not a duration, for example because it came from a malformed header.
            The attempt then fails with this error instead.
    """

    def __init__(self, delay: str | timedelta | float, message: str = "") -> None:
        self.delay = seconds(delay)
        super().__init__(message or f"retry after {self.delay:g} s")
