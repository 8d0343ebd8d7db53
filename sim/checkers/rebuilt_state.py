"""Check that the engine's state in memory equals the state rebuilt from the durable log.

The check runs while nothing is uncommitted. Every record that memory depends on is then on the
disk, in the same order, and a process that opened the disk would know the same runs.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.base.limits import SHARD_COUNT
from fusee.engine.projection.recovery import Recovery
from fusee.engine.runs.run_state import FinishedRun, RunState, records_of
from fusee.engine.runs.run_table import ENCRYPTION_MARKER
from sim.checkers.comparison import Comparison

if TYPE_CHECKING:
    from collections.abc import Container, Iterable, Iterator

    from fusee.engine.runs.run_table import RunTable
    from fusee.log.batch import Batch


def table_of(batches: Iterable[Batch]) -> RunTable:
    """Build a run table from all batches of a log, without a run store."""
    recovery = Recovery(SHARD_COUNT)
    for batch in batches:
        recovery.apply(batch)
    return recovery.finish()


def compare(table: RunTable, other: RunTable, over: Container[str] = ()) -> Comparison:
    """Compare runs and request IDs. Looking up a request loads a parked run into memory.

    The runs in `over` may be missing, because only a run store deletes expired runs.
    """
    compared = compare_runs(table, other, over)
    for run in other.all():
        if _key(run) in over:
            continue
        request_id = run.facts().request_id
        found = table.of_request(run.workflow_id, request_id)
        if found is None or found.facts().request_id != request_id:
            compared.wrong.append(f"the request of run {_key(run)} is not remembered")
    return compared


def compare_runs(
    table: RunTable, other: RunTable, over: Container[str] = (), *, has_opened: bool = False
) -> Comparison:
    """Compare each run of a table with its counterpart rebuilt from the log. Changes no run.

    `has_opened` means that the engine has just opened. It has then appended the rest of each copy
    that a reset left incomplete, and those records are not durable yet.
    """
    other.codec.cipher = table.codec.cipher
    rebuilt = {_key(run): run for run in other.all()}
    # An engine that has just opened may have appended the marker, which is then not durable yet.
    live = {_key(run): run for run in table.all() if run.workflow_id != ENCRYPTION_MARKER}
    compared = Comparison(len(live.keys() & rebuilt.keys()))
    ended_forks = 0
    for key in sorted(set(live) | set(rebuilt)):
        if has_opened and _has_finished_copy(live.get(key), rebuilt.get(key)):
            ended_forks += live[key].closed_status is not None
            continue
        if key in live or key not in over:
            compared.wrong.extend(_difference(key, live.get(key), rebuilt.get(key)))
    if table.open_count + ended_forks != other.open_count:
        compared.wrong.append(f"{table.open_count} runs are open, not {other.open_count}")
    return compared


def _has_finished_copy(
    one: RunState | FinishedRun | None, other: RunState | FinishedRun | None
) -> bool:
    """Return whether a run has its durable records, followed by the rest of its copy."""
    if one is None or not (isinstance(other, RunState) and other.is_copy_pending):
        return False
    assert other.reset is not None
    turns, durable = records_of(one), records_of(other)
    # An incomplete fork gets its end instead (RE-8).
    count = len(durable) + 1 if other.reset.source_id else 1 + len(other.reset.groups)
    return turns[: len(durable)] == durable and len(turns) == count


def compare_in_memory(table: RunTable, other: RunTable, over: Container[str] = ()) -> Comparison:
    """Like `compare_runs`, for a worker, which has only some of the runs."""
    other.codec.cipher = table.codec.cipher
    rebuilt = {_key(run): run for run in other.all()}
    live = {_key(run): run for run in table.in_memory() if run.workflow_id != ENCRYPTION_MARKER}
    compared = Comparison(len(live))
    for key in sorted(live):
        if key in rebuilt or key not in over:
            compared.wrong.extend(_difference(key, live[key], rebuilt.get(key)))
    return compared


def _difference(
    key: str, one: RunState | FinishedRun | None, other: RunState | FinishedRun | None
) -> Iterator[str]:
    if one is None:
        yield f"run {key} is in the log and not in memory"
    elif other is None:
        yield f"run {key} is in memory and not in the log"
    elif _encoded(one) != _encoded(other) and records_of(one) != records_of(other):
        yield f"run {key} has other records in memory than in the log"
    elif _status(one) != _status(other):
        yield f"run {key} is {_status(one)} in memory and {_status(other)} in the log"


def _encoded(run: RunState | FinishedRun) -> object:
    return run.journal if isinstance(run, FinishedRun) else run.groups


def _key(run: RunState | FinishedRun) -> str:
    return f"{run.workflow_id}/{run.ordinal}"


def _status(run: RunState | FinishedRun) -> object:
    return run.closed_status
