"""Store records that belong to no user's run, as runs of a reserved ID.

The log is trimmed and the run store holds only runs, so such a record is stored as a run. It starts
and ends in one group, and is kept until the ticket that replaces it deletes it. Lists and exports
leave these runs out, and no client can name them.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.record.group import CLOSES, STARTS, encode_deletion, encode_group, encode_records
from fusee.record.kinds import Closed, Started, Status

if TYPE_CHECKING:
    from collections.abc import Sequence

    from fusee.base.ids import Ticket
    from fusee.engine.core import Core
    from fusee.engine.run_state import RunState
    from fusee.record.kinds import (
        AuditPage,
        CallStored,
        LeasesChanged,
        LimitsChanged,
        NamespaceChosen,
        QueuesChanged,
        RatesUsed,
    )

    HiddenRecord = (
        AuditPage
        | CallStored
        | LeasesChanged
        | LimitsChanged
        | NamespaceChosen
        | QueuesChanged
        | RatesUsed
    )


def hidden_groups(
    hidden_id: str,
    last_ordinal: int,
    records: Sequence[HiddenRecord],
    deleted: Sequence[int],
    level: int,
    retention_s: int = 0,
) -> list[bytes]:
    """Return the groups that add one run for each record, and delete the runs `deleted`."""
    added = (
        encode_group(hidden_id, ordinal, STARTS | CLOSES, _journal(record, level, retention_s))
        for ordinal, record in enumerate(records, start=last_ordinal + 1)
    )
    return [*added, *(encode_deletion(hidden_id, ordinal) for ordinal in deleted)]


def append_hidden(
    core: Core, hidden_id: str, records: Sequence[HiddenRecord], deleted: Sequence[int]
) -> Ticket:
    """Append those groups on an engine that is no server. No metric counts them."""
    level, runs = core.log.format_level, list["RunState"]()
    for record in records:
        run = core.table.add(hidden_id, _started(record, level))
        run.groups.append(_journal(record, level))
        core.table.close(run, Status.COMPLETED)
        runs.append(run)
    groups = hidden_groups(hidden_id, runs[0].ordinal - 1, records, deleted, level)
    ticket = core.log.append_together([(runs[0].shard, group) for group in groups])
    for run in runs:
        run.last_ticket = ticket
    core.gate.when(ticket, _on_commit, (core, runs, deleted))
    core.wake()
    return ticket


def _on_commit(change: tuple[Core, list[RunState], Sequence[int]]) -> None:
    core, runs, deleted = change
    for run in runs:
        core.compact(run)
    for ordinal in deleted:
        core.table.delete(runs[0].workflow_id, ordinal, core.log.committed_op)


def _started(record: HiddenRecord, level: int, retention_s: int = 0) -> Started:
    return Started("", "", b"", b"", record.at_us, retention_s=retention_s, format_level=level)


def _journal(record: HiddenRecord, level: int, retention_s: int = 0) -> bytes:
    return encode_records(
        [_started(record, level, retention_s), record, Closed(Status.COMPLETED, record.at_us)]
    )
