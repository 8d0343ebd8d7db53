"""The HTTP status of each error that a call of the engine can raise."""

from fusee.base import errors

# The first match wins, so subclasses come before their base classes.
_STATUSES: tuple[tuple[int, tuple[type[Exception], ...]], ...] = (
    (403, (errors.KeyMissing,)),
    (404, (errors.RunNotFound, errors.UnknownWorkflow, errors.UnknownHandler)),
    (404, (errors.CompletionNotFound, errors.UnknownLimit, errors.UnknownQueue)),
    (413, (errors.PayloadTooLarge,)),
    (429, (errors.Backlogged,)),
    (400, (errors.BadQuery,)),
    (422, (errors.PayloadMismatch, errors.PayloadError, errors.UpdateRejected)),
    (422, (errors.UpdateFailed, errors.QueryFailed, errors.CodeError)),
    (409, (errors.StartError, errors.WorkflowError, errors.CompletionClosed)),
    (409, (errors.UpgradeRequired,)),
    (504, (errors.OutcomeUnknown,)),
    (507, (errors.StorageFull,)),
    (503, (errors.EngineError,)),
    (400, (errors.FuseeError, ValueError)),
)
INTERNAL_ERROR = 500


def status_of(error: Exception) -> int:
    """Return the HTTP status of an error. `INTERNAL_ERROR` means that it is a bug in Fusee."""
    return next((status for status, kinds in _STATUSES if isinstance(error, kinds)), INTERNAL_ERROR)
