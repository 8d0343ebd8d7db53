"""Read pages of journals through a small cache of their indexes."""

from typing import cast

from msgspec.structs import replace

from fusee.base.checksum import shard_of
from fusee.base.clock_corrections import NO_CORRECTIONS, ClockCorrections
from fusee.base.ids import Ordinal, ShardId
from fusee.base.limits import INDEXED_BYTES_MAX, INDEXED_RUNS_MAX, INDEXED_TURNS_AT_ONCE
from fusee.engine.encryption.policy import without_data
from fusee.engine.reports.describe import with_later_runs
from fusee.engine.reports.journal_index import JournalIndex
from fusee.engine.runs.run_state import FinishedRun, RunState
from fusee.record.encryption.turns import NO_KEYS
from fusee.record.group import split_journal
from fusee.record.kinds import Status
lazy from fusee.engine.reports.page_types import JournalPage
lazy from fusee.engine.runs.run_table import RunTable
lazy from fusee.journal.machine import JournalLimits

_Key = tuple[str, int, bool]
"""A run's ID and ordinal, and whether its encrypted data is hidden."""


class JournalReader:
    """Keeps the indexes of the runs that were read last.

    A read calls `find` and `advance` until the latter returns True, and then `page`. The caller may
    let the engine run before each `find`, but not between the other calls.
    """

    def __init__(self) -> None:
        self._indexes: dict[_Key, JournalIndex] = {}
        """The least recently used index comes first."""

    def clear(self) -> None:
        """Release all indexes."""
        self._indexes.clear()

    def has_index(self, workflow_id: str) -> bool:
        """Return whether a run of an ID has been read lately."""
        return any(key[0] == workflow_id for key in self._indexes)

    def find(
        self, table: RunTable, workflow_id: str, ordinal: int | None, *, hides_data: bool
    ) -> RunState | None:
        """Return a run, for reading only. An unchanged run is not read from the store again."""
        newest = table.remembered(workflow_id)
        if not isinstance(newest, RunState) or ordinal not in (None, newest.ordinal):
            number = ordinal or (
                table.index.last_ordinal(workflow_id) if newest is None else newest.ordinal
            )
            index = self._indexes.get((workflow_id, number, hides_data))
            is_deleted = table.last_gone(workflow_id) >= number
            row = None if index is None or is_deleted else table.index.row(workflow_id, number)
            if (
                index is not None
                and row is not None
                and (newest is None or row.status)  # Otherwise memory is ahead of the store.
                and (row.turns, row.journal_bytes) == (len(index.turns), index.stored_bytes)
            ):
                status = Status(row.status) if row.status else None
                return _detached(table, workflow_id, number, status, index.turns)
        found = table.find(workflow_id, ordinal)
        if not isinstance(found, FinishedRun):
            return found
        turns = cast("list[bytes | memoryview]", split_journal(found.journal))
        return _detached(table, workflow_id, found.ordinal, found.closed_status, turns)

    def advance(
        self, run: RunState, *, hides_data: bool, corrections: ClockCorrections = NO_CORRECTIONS
    ) -> bool:
        """Index a bounded number of the run's turns, and return whether its index is complete."""
        key = run.workflow_id, run.ordinal, hides_data
        index = self._indexes.pop(key, None)  # An index that raises below is not kept.
        if index is None or index.corrections != corrections or not index.is_prefix_of(run.groups):
            codec = NO_KEYS if hides_data else run.codec
            index = JournalIndex(run.head, run.ordinal, codec, bytes(run.groups[0]), corrections)
        index.append(run.groups)
        is_complete = index.advance(INDEXED_TURNS_AT_ONCE)
        self._indexes[key] = index
        # Evict by size only at the end, or two large runs could keep evicting each other.
        while len(self._indexes) > INDEXED_RUNS_MAX or (is_complete and self._is_too_large()):
            del self._indexes[next(iter(self._indexes))]
        return is_complete

    def page(
        self,
        table: RunTable,
        run: RunState,
        first: int,
        limit: int,
        limits: JournalLimits | None,
        now_us: int,
        *,
        hides_data: bool,
    ) -> JournalPage:
        """Return a page of a run whose index is complete; see `JournalIndex.page`."""
        index = self._indexes[run.workflow_id, run.ordinal, hides_data]
        shown = cast("RunState", without_data(run)) if hides_data else run
        page = index.page(shown, first, limit, limits, now_us)
        return replace(page, info=with_later_runs(page.info, table))

    def _is_too_large(self) -> bool:
        size_bytes = sum(index.stored_bytes for index in self._indexes.values())
        return len(self._indexes) > 1 and size_bytes > INDEXED_BYTES_MAX


def _detached(
    table: RunTable,
    workflow_id: str,
    ordinal: int,
    status: Status | None,
    turns: list[bytes | memoryview],
) -> RunState:
    """Return a run that the table does not know, and whose turns are all committed."""
    shard = ShardId(shard_of(workflow_id, table.shard_count))
    run = RunState(workflow_id, Ordinal(ordinal), shard, None, table.codec)
    run.groups, run.closed_status = turns, status
    run.read_parked()
    return run
