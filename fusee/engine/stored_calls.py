"""The records of stored calls: starts and signals that a server keeps until a worker takes them.

Each call is one hidden run, whose ordinal is the call's number. Waiting calls have one reserved ID
and refused calls another, so a new primary reads only those that wait.
"""

from collections.abc import Iterator
from datetime import datetime

import msgspec

from fusee.engine.runs.hidden_runs import record_in
from fusee.engine.runs.run_state import records_of
from fusee.engine.runs.run_table import REFUSED_CALLS_ID, WAITING_CALLS_ID, RunTable
from fusee.record.kinds import CallStored


class StoredCallInfo(msgspec.Struct, frozen=True):
    """A stored call, as operators see it."""

    number: int
    at: datetime
    """When it was stored, or refused."""
    workflow_id: str
    kind: str
    """Either "start" or "signal"."""
    name: str
    """The name of the workflow, or of the signal."""
    error: str
    """Why it was refused, or why its last attempt must be repeated."""


def hidden_id_of(*, is_refused: bool) -> str:
    """Return the reserved ID of the waiting or of the refused calls."""
    return REFUSED_CALLS_ID if is_refused else WAITING_CALLS_ID


def find_call(table: RunTable, number: int, *, is_refused: bool) -> CallStored | None:
    """Return a committed call. Raises `RunStoreDamaged`."""
    return record_in(table.find(hidden_id_of(is_refused=is_refused), number), CallStored)


def read_calls(
    table: RunTable, *, is_refused: bool, before: int | None = None
) -> Iterator[tuple[int, CallStored]]:
    """Yield the committed calls with their numbers, newest first. Raises `RunStoreDamaged`."""
    hidden_id = hidden_id_of(is_refused=is_refused)
    last = table.last_ordinal(hidden_id) if before is None else before - 1
    while (run := table.newest_between(hidden_id, 1, last)) is not None:
        yield run.ordinal, next(one for one in records_of(run)[0] if type(one) is CallStored)
        last = run.ordinal - 1
