"""Decide whether a row that may have arrived can be sent again (DB-22).

The engine recognizes a repeated request only while it keeps the run that has got it. So the `error`
of a row whose outcome is unknown ends with a *mark*: the time of the first such attempt. If a run
can have expired since then, and the ID has lost one that was open after the mark, only an operator
can tell whether the row has arrived.
"""

from typing import Final

from fusee.api import requests
from fusee.base import errors
from fusee.integrations.outbox import MARK, OutboxRequest, Row
from fusee.sdk.workflow import RETENTION_S_MIN
lazy from fusee.sdk.registry import Registry

CHECKED_RUNS_MAX = 100
"""The engine searches no more runs of an ID for a repeated signal."""
CLOCK_MARGIN_US = 60_000_000
"""How far the clock that has written a mark may be ahead of the engine's."""
_UNKNOWN_OUTCOMES: Final = ("", "OutcomeUnknown", "TimeoutError")
"""After these errors, a relay of an earlier release has left no mark."""


class MayBeDelivered(Exception):
    """A row may have reached a run that no longer exists."""


def without_mark(error: str) -> str:
    """Return the error of a row as it was raised."""
    return error.partition(MARK)[0]


def sent_since_us(row: Row, now_us: int) -> int | None:
    """Return since when the engine may have had a row, or None if no attempt can have arrived."""
    _, mark, since = row.error.rpartition(MARK)
    if mark and since.isdecimal() and int(since) <= now_us:
        return int(since)
    is_unknown = row.attempts > 1 and row.error.partition(":")[0] in _UNKNOWN_OUTCOMES
    return row.created_us if mark or is_unknown else None


def may_have_arrived(error: Exception) -> bool:
    """Return whether a request may have been executed although its call has raised."""
    is_unknown = isinstance(error, errors.OutcomeUnknown | errors.EngineStopped)
    return is_unknown or not isinstance(error, errors.FuseeError)


async def check_repeat(
    caller: requests.Caller, registry: Registry, request: OutboxRequest, sent_us: int, now_us: int
) -> None:
    """Raise `MayBeDelivered` if the engine may have forgotten a request since `sent_us`."""
    age_s = (now_us - sent_us) / 1e6
    retention_s: float = RETENTION_S_MIN
    if isinstance(request, requests.StartRequest):
        own = _retention_s(registry, request.workflow, request.version)
        retention_s = min(own or float("inf"), request.retention_s or float("inf"))
    if age_s < retention_s:
        return
    workflow_id = request.workflow_id
    try:
        newest = await caller.call(requests.NewestRequest(workflow_id))
    except errors.RunNotFound as error:
        if not (gone := error.gone):
            return
    else:
        runs = [(workflow_id, n) for n in range(max(newest - CHECKED_RUNS_MAX, 0) + 1, newest + 1)]
        are_kept = await caller.call(requests.KeysInUseRequest(runs))
        gone = max((n for (_, n), kept in zip(runs, are_kept, strict=True) if not kept), default=0)
        if not gone:
            return
        if isinstance(request, requests.SignalRequest):
            run, _ = await caller.call(requests.ShowRequest(workflow_id, newest, hides_data=True))
            if age_s < (_retention_s(registry, run.workflow, run.version) or 0):
                return
    ended_us = await caller.call(requests.DeletedEndRequest(workflow_id, gone))
    if 0 < ended_us < sent_us - CLOCK_MARGIN_US:
        return
    raise MayBeDelivered(
        "an earlier attempt may have reached a run of this ID that has been deleted since, and the"
        " engine would not recognize another. Delete the row if its work was done, and otherwise"
        " clear is_refused"
    )


def _retention_s(registry: Registry, name: str, version: str) -> float | None:
    """Return how long the runs of a workflow are kept, or None if this process lacks it."""
    workflow = registry.find(name, version)
    return None if workflow is None else workflow.retention_s or float("inf")
