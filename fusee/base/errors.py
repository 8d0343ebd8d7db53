"""Every error a user of Fusee can meet. Each says what happened and what to do about it.

    FuseeError
    ├─ EngineError     the engine or its directory
    ├─ StartError      a start was refused; nothing was appended
    ├─ WorkflowError   a run ended, or is not there
    ├─ StepError       a step ended without a result
    ├─ MessageError    a signal or query
    ├─ BadQuery        a question for runs that cannot be asked
    ├─ PayloadError    a value could not become bytes, or bytes a value
    └─ CodeError       workflow code did something replay cannot follow

`NonRetryable` and `RetryAfter` are raised by users.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from fusee.base.durations import seconds

if TYPE_CHECKING:
    from collections.abc import Sequence
    from datetime import timedelta


class FuseeError(Exception):
    """Base of every error that Fusee raises."""


# ---------------------------------------------------------------- engine


class EngineError(FuseeError):
    """The engine or its directory cannot do what was asked."""


class EngineStopped(EngineError):
    """The engine has stopped; what was not acknowledged may or may not have happened.

    `cause` is the failure that stopped it, None after an ordinary close.
    """

    def __init__(
        self, message: str = "the engine is closed", cause: BaseException | None = None
    ) -> None:
        super().__init__(message)
        self.cause = cause


class DirectoryLocked(EngineError):
    """Another process has the directory open."""

    def __init__(self, message: str, pid: int = 0, host: str = "") -> None:
        super().__init__(message)
        self.pid = pid
        self.host = host


class ConfigError(EngineError, ValueError):
    """The configuration is wrong; the message names the line or the variable, and the fix."""


class DirectoryRefused(EngineError):
    """The path cannot be opened as a Fusee directory; the message says why and what to do."""


class AcknowledgedDataLost(EngineError):
    """The log proves that data acknowledged earlier is gone or damaged; nothing was opened.

    `positions` names each place as "segment file, byte offset, op".
    """

    def __init__(self, message: str, positions: Sequence[str] = ()) -> None:
        super().__init__(message)
        self.positions = tuple(positions)


class RunStoreDamaged(EngineError):
    """The run store holds something other than what was written; it is not used any more.

    The log is the truth: where it reaches back to its first batch, the next open builds the store
    anew. The message says which run, or which file.
    """


class StorageFull(EngineError):
    """The disk is nearly full: runs in progress may finish, new ones are refused."""


class ForkedEngine(EngineError):
    """The engine was opened before os.fork() and belongs to the parent process."""


class Overloaded(EngineError):
    """Too much is waiting for the disk; nothing was appended, try again later."""


class NotPrimary(EngineError):
    """Another replica leads, or none does yet; `primary` is its slot, None where nobody knows."""

    def __init__(self, message: str, primary: int | None = None) -> None:
        super().__init__(message)
        self.primary = primary


class NotInitialised(EngineError):
    """This replica belongs to no group yet, and did not for as long as the call could wait."""


class NoQuorum(EngineError):
    """No primary answered in time, or this replica was replaced; nothing was done."""


class OutcomeUnknown(EngineError):
    """The call may or may not have taken effect; repeat it with the same `request_id`."""

    def __init__(self, message: str, request_id: str) -> None:
        super().__init__(message)
        self.request_id = request_id


# ---------------------------------------------------------------- start


class StartError(FuseeError):
    """A start was refused; nothing was appended."""


class UnknownWorkflow(StartError):
    """No workflow of this name and version is registered with the engine."""


class AlreadyRunning(StartError):
    """A run with this ID is open. `run` is its handle."""

    def __init__(self, message: str, run: Any = None) -> None:
        super().__init__(message)
        self.run = run


class AlreadyFinished(StartError):
    """A run with this ID has finished and the reuse policy forbids another. `run` is its handle."""

    def __init__(self, message: str, run: Any = None) -> None:
        super().__init__(message)
        self.run = run


class PayloadMismatch(StartError):
    """Arguments do not fit the registered signature."""


# ---------------------------------------------------------------- workflow


class WorkflowError(FuseeError):
    """A run ended without a result, or is not there."""


class RunNotFound(WorkflowError):
    """No run has this ID, or not any more: `gone` is the ordinal of one that was there, else 0."""

    def __init__(self, message: str, gone: int = 0) -> None:
        super().__init__(message)
        self.gone = gone


class StillRunning(WorkflowError):
    """The run is open, or needed by one that is; only what has ended can be deleted."""


class WorkflowFinished(WorkflowError):
    """The run has finished; it takes no more messages."""


class WorkflowFailed(WorkflowError):
    """The workflow raised; `__cause__` is its exception, rebuilt."""


class WorkflowCancelled(WorkflowError):
    """The run was cancelled."""


class WorkflowTerminated(WorkflowError):
    """The run was terminated; none of its code ran for it."""


class WorkflowTimedOut(WorkflowError, TimeoutError):
    """The run reached its time limit."""


class RunHeld(WorkflowError):
    """The run cannot move until something changes; `reason` is one of the words of `describe()`."""

    def __init__(self, message: str, reason: str = "") -> None:
        super().__init__(message)
        self.reason = reason


# ---------------------------------------------------------------- step


class StepError(FuseeError):
    """A step ended without a result."""


class StepFailed(StepError):
    """A step raised an exception whose class cannot be rebuilt here.

    `type` is the class as "module:qualname", `message` its text.
    """

    def __init__(self, message: str, type: str = "") -> None:
        super().__init__(message)
        self.type = type
        self.message = message


class RetriesExhausted(StepError):
    """The last attempt that the Retry allowed has failed. `last` is its exception."""

    def __init__(self, message: str, attempts: int = 0, last: BaseException | None = None) -> None:
        super().__init__(message)
        self.attempts = attempts
        self.last = last


class StepTimeout(StepError, TimeoutError):
    """One attempt of a step ran longer than its timeout."""


class StepCancelled(StepError):
    """A step was cancelled; with `spontaneous` it raised CancelledError though nobody asked."""

    def __init__(self, message: str, spontaneous: bool = False) -> None:
        super().__init__(message)
        self.spontaneous = spontaneous


# ---------------------------------------------------------------- message


class MessageError(FuseeError):
    """A signal or query could not be delivered or answered."""


class UnknownHandler(MessageError):
    """The run has no handler of this name. `known` lists those it has."""

    def __init__(self, message: str, known: Sequence[str] = ()) -> None:
        super().__init__(message)
        self.known = tuple(known)


class QueryFailed(MessageError):
    """The query handler raised, or its answer cannot be sent; `__cause__` is the exception."""


class Backlogged(MessageError):
    """The run has too many unread signals; this one was not accepted."""


# ---------------------------------------------------------------- search


class BadQuery(FuseeError, ValueError):
    """A query for runs, or the cursor that goes on with one, does not make sense.

    The message shows the place; `at` is its offset in the query.
    """

    def __init__(self, message: str, at: int = 0) -> None:
        super().__init__(message)
        self.at = at


# ---------------------------------------------------------------- payload


class PayloadError(FuseeError):
    """A value could not become bytes, or bytes a value."""


class EncodeError(PayloadError, TypeError):
    """A value cannot be written as a payload; the message names the fix."""


class DecodeError(PayloadError, ValueError):
    """A payload does not fit the type it is read as."""


class PayloadTooLarge(PayloadError):
    """A payload is over the limit. Sizes are in bytes; `where` says which value."""

    def __init__(self, message: str, size: int = 0, limit: int = 0, where: str = "") -> None:
        super().__init__(message)
        self.size = size
        self.limit = limit
        self.where = where


# ---------------------------------------------------------------- code


class CodeError(FuseeError):
    """Workflow code did something that replay cannot follow."""


class NonDeterminism(CodeError):
    """The code called another operation than the journal recorded at this position."""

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
    """Workflow code used something that belongs into a step: a socket, a thread, a process."""


class ReadOnlyViolation(CodeError):
    """A query handler or read-only step tried to change something."""


class PendingAtContinue(CodeError):
    """A run cannot continue as a new one while steps of it are under way. `steps` names them."""

    def __init__(self, message: str, steps: Sequence[str] = ()) -> None:
        super().__init__(message)
        self.steps = tuple(steps)


# ---------------------------------------------------------------- raised by users


class NonRetryable(Exception):
    """Raise this, or a subclass, in a step to say that another attempt is useless."""


class RetryAfter(Exception):
    """Raise this in a step to set the delay before the next attempt: 30, "30s" or a timedelta.

    Raises `ValueError` for what is no duration, which then is the error of the attempt: what a
    server says may be anything.
    """

    def __init__(self, delay: str | timedelta | float, message: str = "") -> None:
        self.delay = seconds(delay)
        super().__init__(message or f"retry after {self.delay:g} s")
