"""Answer a worker's questions about runs from the server's run table and its run store.

The table has the committed groups that the store has not applied yet, so it wins wherever it knows
a run (SV-13). Each function raises `RunStoreDamaged` if the store cannot be read.
"""

from collections.abc import Sequence
from heapq import nsmallest
from typing import cast

from msgspec.structs import replace

from fusee.base.checksum import shard_of
from fusee.base.limits import KIB
from fusee.engine.runs.run_index import Due
from fusee.engine.runs.run_state import FinishedRun, RunState
from fusee.record.group import encode_journal
from fusee.store.reader import ALL_WORKFLOWS, Reader, WorkflowSet
from fusee.wire.worker_messages import DueRun, IdState, ListDue, LookUp, RunData
lazy from fusee.engine.runs.run_table import RunTable
lazy from fusee.server.fleets import FleetTable
lazy from fusee.server.session import Fleet

ATTACHED_BYTES_MAX = 64 * KIB
"""A larger journal is not sent with a call, because its owner may already have it."""
_NEVER_USED = IdState(0, None)


def look_up(table: RunTable, asked: LookUp) -> IdState:
    """Return the last ordinal of an ID, and the run that a worker has asked for."""
    workflow_id = asked.workflow_id
    last = table.last_ordinal(workflow_id)
    if not last:
        return _NEVER_USED
    if asked.request_id is not None:
        run = table.of_request(workflow_id, asked.request_id)
        if run is None:
            return IdState(last, None, table.deleted_ordinal(workflow_id, asked.request_id))
    elif asked.ordinal_max is not None:
        run = table.newest_between(workflow_id, 1, min(asked.ordinal_max, last))
    else:
        run = table.latest(workflow_id)
    if run is None:
        return IdState(last, None)
    data = _data_of(table, run)
    if run.ordinal < last and table.is_superseded(workflow_id, run.ordinal):
        data = replace(data, is_superseded=True)
    return IdState(last, data)


def state_for_call(table: RunTable, workflow_id: str) -> IdState | None:
    """Return what the owner needs to execute a call without a look-up (SV-9).

    Returns None for an active run, which the owner has in memory, and for a large journal.
    """
    run = table.latest(workflow_id)
    if run is None:
        return IdState(table.last_ordinal(workflow_id), None)
    if isinstance(run, RunState):
        if not run.is_parked or sum(map(len, run.groups)) > ATTACHED_BYTES_MAX:
            return None
    elif len(run.journal) > ATTACHED_BYTES_MAX:
        return None
    return IdState(run.ordinal, _data_of(table, run))


def size_of(state: IdState | None) -> int:
    """Return the approximate size of a state in a message."""
    return 0 if state is None or state.run is None else len(state.run.journal)


def _data_of(table: RunTable, run: RunState | FinishedRun) -> RunData:
    if isinstance(run, RunState):
        journal, totals = (
            encode_journal(run.groups),
            table.stream_totals(run.workflow_id, run.ordinal),
        )
        return RunData(
            run.ordinal, run.facts().workflow, 0, False, journal, totals and totals.copy()
        )
    is_sending = _is_sending(table, run.workflow_id, run.ordinal)
    return RunData(run.ordinal, run.workflow, run.closed_status, is_sending, run.journal)


def _is_sending(table: RunTable, workflow_id: str, ordinal: int) -> bool:
    """Return whether a closed run may have messages left. A store that lags errs towards yes."""
    if (workflow_id, ordinal) in table.sending:
        return True
    row = table.index.row(workflow_id, ordinal)
    return row is not None and bool(row.status and row.awake)


def active_runs(
    table: RunTable, shards: Sequence[int], fleets: FleetTable, fleet: Fleet
) -> list[tuple[str, int]]:
    """Return the runs of some leases that are open and not parked, or closed and sending (FL-4)."""
    wanted, workflows = set(shards), fleets.workflows_of(fleet)
    found: dict[tuple[str, int], None] = {}
    for workflow_id, ordinal, status in _reader(table).awake_in(shards, workflows):
        if status:
            is_kept = not table.is_gone(workflow_id, ordinal)
            is_active = is_kept and fleets.fleet_of(workflow_id) is fleet
        else:
            is_active = _is_only_stored(table, workflow_id, ordinal)
        if is_active:
            found[workflow_id, ordinal] = None
    for run in table.open_runs():
        if run.shard in wanted and not run.is_parked and _is_of(run, workflows):
            found[run.workflow_id, run.ordinal] = None
    for key in table.sending:
        if shard_of(key[0], table.shard_count) in wanted and fleets.fleet_of(key[0]) is fleet:
            found[key] = None
    return list(found)


def due_runs(table: RunTable, asked: ListDue, workflows: WorkflowSet) -> list[DueRun]:
    """Return the first parked runs of some leases that are due in a range, earliest first."""
    first = None if asked.after is None else Due(*asked.after)
    found: list[Due] = []
    after = first
    while len(found) < asked.runs_max:
        page = _reader(table).due_in(asked.shards, after, asked.until_us, asked.runs_max, workflows)
        found += (due for due in page if _is_only_stored(table, due.workflow_id, due.ordinal))
        if len(page) < asked.runs_max:
            break
        after = page[-1]
    wanted = set(asked.shards)
    for run in table.open_runs():
        if run.shard in wanted and run.is_parked and _is_of(run, workflows):
            due = Due(run.parked().due_us, run.shard, run.workflow_id, run.ordinal)
            if 0 < due.due_us <= asked.until_us and (first is None or due > first):
                found.append(due)
    return list(nsmallest(asked.runs_max, found))


def _is_of(run: RunState, workflows: WorkflowSet) -> bool:
    return workflows is ALL_WORKFLOWS or run.facts().workflow in workflows


def _is_only_stored(table: RunTable, workflow_id: str, ordinal: int) -> bool:
    """Return whether the store's row of an open run is current: the table has no later state."""
    return table.remembered(workflow_id) is None and ordinal > table.last_gone(workflow_id)


def _reader(table: RunTable) -> Reader:
    return cast("Reader", table.index)  # A server always has a run store.
