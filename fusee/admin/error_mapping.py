"""Map exceptions to the refusal kinds that are sent to commands."""

from fusee.admin.messages import Refusal, RefusalKind
from fusee.base.errors import (
    AlreadyFinished,
    AlreadyRunning,
    Backlogged,
    BadQuery,
    CompletionClosed,
    CompletionNotFound,
    DecodeError,
    EncodeError,
    EngineStopped,
    KeyMissing,
    MessageError,
    NoQuorum,
    OutcomeUnknown,
    Overloaded,
    PayloadError,
    PayloadMismatch,
    ReadOnlyViolation,
    ResetRefused,
    RunHeld,
    RunNotFound,
    StillRunning,
    StorageFull,
    UnknownHandler,
    UnknownLimit,
    UnknownQueue,
    UnknownWorkflow,
    UpgradeRequired,
    WorkflowFinished,
)
from fusee.values.failure.recorded import text_of

# The first match wins, so subclasses come before their base classes.
_KINDS: tuple[tuple[type[BaseException], RefusalKind], ...] = (
    (RunNotFound, RefusalKind.NOT_FOUND),
    (UnknownLimit, RefusalKind.NOT_FOUND),
    (UnknownQueue, RefusalKind.NOT_FOUND),
    (CompletionNotFound, RefusalKind.NOT_FOUND),
    (CompletionClosed, RefusalKind.FINISHED),
    (WorkflowFinished, RefusalKind.FINISHED),
    (UnknownWorkflow, RefusalKind.NOT_FOUND),
    (AlreadyRunning, RefusalKind.STILL_RUNNING),
    (AlreadyFinished, RefusalKind.FINISHED),
    (PayloadMismatch, RefusalKind.INVALID),
    (UpgradeRequired, RefusalKind.INVALID),
    (ResetRefused, RefusalKind.INVALID),
    (StillRunning, RefusalKind.STILL_RUNNING),
    (Backlogged, RefusalKind.BACKLOGGED),
    (Overloaded, RefusalKind.OVERLOADED),
    (StorageFull, RefusalKind.STORAGE_FULL),
    (KeyMissing, RefusalKind.KEY_MISSING),
    (RunHeld, RefusalKind.HELD),
    (UnknownHandler, RefusalKind.UNKNOWN_HANDLER),
    (EngineStopped, RefusalKind.STOPPED),
    (NoQuorum, RefusalKind.NO_QUORUM),
    (OutcomeUnknown, RefusalKind.OUTCOME_UNKNOWN),
    (EncodeError, RefusalKind.FAILED),  # The query handler's return value cannot be encoded.
    (DecodeError, RefusalKind.INVALID),
    (PayloadError, RefusalKind.INVALID),
    (MessageError, RefusalKind.FAILED),
    (ReadOnlyViolation, RefusalKind.FAILED),
    (BadQuery, RefusalKind.BAD_QUERY),
    (ValueError, RefusalKind.INVALID),
)


def refusal_of(error: BaseException) -> Refusal:
    """Convert an exception to a refusal. An unlisted class is reported as a bug in Fusee."""
    for cls, kind in _KINDS:
        if isinstance(error, cls):
            return Refusal(kind, text_of(error))
    return Refusal(RefusalKind.INTERNAL, f"{type(error).__name__}: {text_of(error)}")
