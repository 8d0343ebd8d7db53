"""Rebuild the run table from the committed batches that the run store has not applied yet.

Only IDs and marks are read. A run's records are decoded when the run is needed.
"""

from collections.abc import Iterable
from itertools import chain

import msgspec

from fusee.base.checksum import NO_HASH
from fusee.base.errors import DirectoryRefused
from fusee.engine.runs.run_table import DamagedTable, RunTable
from fusee.log.batch import DATA, Batch, shards_and_contents
from fusee.record.group import (
    CLOSES,
    DELETES,
    DELETES_SUCCESSOR,
    DISMISSAL_MARKS,
    ITEMS,
    OUTBOX,
    PARKS,
    STARTS,
    Group,
    decode_records,
    decode_sections,
)
from fusee.record.kinds import Closed, Status
lazy from fusee.engine.residency.timer_index import TimerIndex
lazy from fusee.engine.runs.run_index import RunIndex


class Recovery:
    """Builds the table batch by batch."""

    __slots__ = ("dues", "op", "table")

    def __init__(
        self, shard_count: int, dues: TimerIndex | None = None, index: RunIndex | None = None
    ) -> None:
        self.table = RunTable(shard_count, index)
        self.op = self.table.index.applied_op
        self.dues = dues
        """Due times, for a replica that may become primary. A standalone engine has none."""
        if dues is not None:
            self.table.on_recalled = dues.expect
            self.table.on_released = dues.forget

    def apply(self, batch: Batch) -> None:
        """Apply the next committed batch. Raises `DamagedTable` if it contradicts the table (E-4).

        Raises `DirectoryRefused`, without applying it, for a batch that needs a later release
        (K-4).
        """
        assert batch.op > self.op, "batches come in order"
        index = self.table.index
        if self.op == index.applied_op and index.applied_hash not in (NO_HASH, batch.prev):
            raise DamagedTable(f"batch {batch.op} does not follow what the run store holds")
        before, self.op = self.op, batch.op
        if batch.kind != DATA:
            return  # A batch of the replication protocol has no records.
        (shards,), contents = shards_and_contents((batch,))
        try:
            self.apply_groups(chain.from_iterable(decode_sections(len(shards), contents)))
        except msgspec.ValidationError as error:
            self.op = before  # Else the run store would get it.
            raise DirectoryRefused(
                f"batch {batch.op} holds what only a later release can read ({error}): open the"
                " directory with that one"
            ) from error

    def apply_groups(self, groups: Iterable[Group]) -> None:
        """Apply groups of records, in order."""
        open_run, dues = self.table.open_run, self.dues
        for group in groups:
            # Nearly all groups neither begin nor end their run: the cost of opening is here.
            if group.marks:
                self._marked(group)
            else:
                run = open_run(group.workflow_id, group.ordinal)
                records = b"" + group.records  # It takes half as long as `bytes()`.
                run.groups.append(records)
                if dues is not None:
                    dues.note(run, records)

    def _marked(self, group: Group) -> None:
        if group.marks & DELETES:
            is_successor = group.marks == DELETES_SUCCESSOR
            self.table.delete(group.workflow_id, group.ordinal, self.op, is_successor=is_successor)
            return
        if group.marks == OUTBOX:
            self.table.sending.pop((group.workflow_id, group.ordinal), None)
            return
        if group.marks in DISMISSAL_MARKS:
            return  # A dismissal changes only the store (RS-50).
        records = bytes(group.records)
        if group.marks == ITEMS:
            self.table.open_tail().add(group.workflow_id, group.ordinal, records, self.op)
            return
        if self.table.tail is not None:
            self.table.tail.note_turn(group.workflow_id, records)
        if group.marks & STARTS:
            run = self.table.add(group.workflow_id, None)
            if run.ordinal != group.ordinal:
                raise DamagedTable(f"run {run.key} starts as ordinal {group.ordinal}")
        else:
            run = self.table.open_run(group.workflow_id, group.ordinal)
        run.groups.append(records)
        if group.marks & CLOSES:
            closed = decode_records(records)[-1]
            assert isinstance(closed, Closed), "a closing group ends with its end"
            self.table.close(run, Status(closed.status))
            self.table.compact(run, self.op)
            if group.marks & OUTBOX:
                self.table.sending[group.workflow_id, group.ordinal] = None
            if self.dues is not None:
                self.dues.forget(run)
            return
        if group.marks & PARKS:
            run.parked_turns, run.parked_op = len(run.groups), self.op
        if self.dues is not None:
            self.dues.note(run, records)

    def finish(self) -> RunTable:
        """Return the table once the log has been read to its end."""
        return self.table
