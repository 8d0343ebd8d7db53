"""Store records that belong to no user's run, as runs of a reserved ID.

The log is trimmed and the run store holds only runs, so such a record is stored as a run. It starts
and ends in one group, and is kept until the ticket that replaces it deletes it. Lists and exports
leave these runs out, and no client can name them.
"""

from collections.abc import Callable, Sequence

from fusee.base.clock_corrections import NO_CORRECTIONS, ClockCorrections
from fusee.engine.runs.run_state import FinishedRun, RunState, records_of
from fusee.engine.runs.run_table import CLOCK_ID, RunTable
from fusee.record.group import CLOSES, STARTS, encode_deletion, encode_group, encode_records
from fusee.record.kinds import (
    AuditPage,
    BuildsServed,
    CallStored,
    ClockCorrected,
    Closed,
    FleetsChanged,
    LeasesChanged,
    LimitsChanged,
    NamespaceChosen,
    QueuesChanged,
    RatesUsed,
    Started,
    Status,
)
lazy from fusee.base.ids import Ticket
lazy from fusee.engine.commit_log import CommitLog
lazy from fusee.engine.gate import Gate

type HiddenRecord = (
    AuditPage
    | BuildsServed
    | CallStored
    | ClockCorrected
    | FleetsChanged
    | LeasesChanged
    | LimitsChanged
    | NamespaceChosen
    | QueuesChanged
    | RatesUsed
)


class HiddenRuns:
    """Reads and writes hidden records, as `Core.hidden`. No metric counts them.

    Reads include the appends that have not committed yet. Every method may raise `RunStoreDamaged`.
    A server uses the subclass in `server.hidden_runs`.
    """

    def __init__(
        self, log: CommitLog, table: RunTable, gate: Gate, wake: Callable[[], None]
    ) -> None:
        self._log = log
        self._table = table
        self._gate = gate
        self.wake = wake

    def last_ordinal(self, hidden_id: str) -> int:
        """Return the ordinal of the last record of an ID, or 0."""
        return self._table.last_ordinal(hidden_id)

    def latest[R: HiddenRecord](self, hidden_id: str, kind: type[R]) -> R | None:
        """Return the last record of an ID."""
        return record_in(self._table.latest(hidden_id), kind)

    def replace(self, hidden_id: str, record: HiddenRecord) -> Ticket:
        """Append a record, and delete its predecessor."""
        last = self.last_ordinal(hidden_id)
        return self.append(hidden_id, [record], [last] if last else [])

    def append(
        self, hidden_id: str, records: Sequence[HiddenRecord], deleted: Sequence[int] = ()
    ) -> Ticket:
        """Add a run for each record and delete the runs with these ordinals, under one ticket."""
        level, runs = self._log.format_level, list["RunState"]()
        for record in records:
            run = self._table.add(hidden_id, _started(record, level))
            run.groups.append(_journal(record, level))
            self._table.close(run, Status.COMPLETED)
            runs.append(run)
        groups = hidden_groups(hidden_id, runs[0].ordinal - 1, records, deleted, level)
        ticket = self._log.append_together([(runs[0].shard, group) for group in groups])
        for run in runs:
            run.last_ticket = ticket
        self._gate.when(ticket, self._on_commit, (runs, deleted))
        self.wake()
        return ticket

    def _on_commit(self, change: tuple[list[RunState], Sequence[int]]) -> None:
        runs, deleted = change
        for run in runs:
            self._table.compact(run, self._log.committed_op)
        for ordinal in deleted:
            self._table.delete(runs[0].workflow_id, ordinal, self._log.committed_op)


def record_in[R: "HiddenRecord"](run: RunState | FinishedRun | None, kind: type[R]) -> R | None:
    """Return the record of a hidden run, or None if there is no run."""
    records = [] if run is None else records_of(run)[0]
    return next((record for record in records if isinstance(record, kind)), None)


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


def _started(record: HiddenRecord, level: int, retention_s: int = 0) -> Started:
    return Started("", "", b"", b"", record.at_us, retention_s=retention_s, format_level=level)


def _journal(record: HiddenRecord, level: int, retention_s: int = 0) -> bytes:
    return encode_records(
        [_started(record, level, retention_s), record, Closed(Status.COMPLETED, record.at_us)]
    )


def read_corrections(table: RunTable) -> ClockCorrections:
    """Return the recorded corrections. Raises `RunStoreDamaged`."""
    record = record_in(table.latest(CLOCK_ID), ClockCorrected)
    return NO_CORRECTIONS if record is None else record.corrections
