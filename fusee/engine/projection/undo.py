"""Taking back what was appended and not decided: the run table as if it had never been.

Groups go newest first, so each is the last of its run when its turn comes. What one of them
began is gone, what one ended is open again. Exactly: the next primary may have kept any of
them, and then they come back as committed batches, into a table that must take them (LD-2).
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.engine.run_state import RunState
from fusee.record.group import CLOSES, DELETES, STARTS, decode_group

if TYPE_CHECKING:
    from collections.abc import Sequence

    from fusee.engine.commit_log import AtomicGroup
    from fusee.engine.run_table import RunTable


def take_back(table: RunTable, undecided: Sequence[AtomicGroup]) -> None:
    """Take groups back out of the table. They come oldest first, as they were appended."""
    for atomic in reversed(undecided):
        for _, encoded in reversed(atomic):
            _take_back_group(table, encoded)


def _take_back_group(table: RunTable, encoded: bytes) -> None:
    group = decode_group(encoded)
    if group.marks & DELETES:
        return  # Memory forgets a run when that is committed (RS-15).
    run = table.find(group.workflow_id, group.ordinal)
    assert isinstance(run, RunState), "a run stays whole until its end is committed"
    records = run.groups.pop()
    assert records == bytes(group.records), f"run {run.key} ends with another group"
    if group.marks & CLOSES:
        table.take_back_end(run)
    if group.marks & STARTS:
        assert not run.groups, "a run begins with its start"
        table.take_back_start(run)
    else:
        run.read_parked()
