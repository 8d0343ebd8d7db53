"""Undo the uncommitted groups of a deposed primary in its run table.

Groups are undone newest first, so each is the last of its run. An undone start removes the run, and
an undone end reopens it. The undo must be exact: the next primary may keep any of these groups,
which then arrive again as committed batches (LD-2).
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.engine.run_state import RunState
from fusee.record.group import CLOSES, DELETES, OUTBOX, STARTS, decode_group

if TYPE_CHECKING:
    from collections.abc import Sequence

    from fusee.engine.commit_log import AtomicGroup
    from fusee.engine.run_table import RunTable


def undo_groups(table: RunTable, undecided: Sequence[AtomicGroup]) -> None:
    """Remove groups from the table. `undecided` lists them oldest first."""
    for atomic in reversed(undecided):
        for _, encoded in reversed(atomic):
            _undo_group(table, encoded)


def _undo_group(table: RunTable, encoded: bytes) -> None:
    group = decode_group(encoded)
    if group.marks & DELETES:
        return  # A deletion changes the table only when it commits (RS-15).
    if group.marks == OUTBOX:
        table.sending[group.workflow_id, group.ordinal] = None
        return
    run = table.find(group.workflow_id, group.ordinal)
    assert isinstance(run, RunState), "a run stays whole until its end is committed"
    records = run.groups.pop()
    assert records == bytes(group.records), f"run {run.key} ends with another group"
    if group.marks & CLOSES:
        table.undo_close(run)
        table.sending.pop((group.workflow_id, group.ordinal), None)
    if group.marks & STARTS:
        assert not run.groups, "a run begins with its start"
        table.undo_start(run)
    else:
        run.read_parked()
