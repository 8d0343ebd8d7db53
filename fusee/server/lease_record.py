"""Store the leases in the log, so that the next primary knows who held which shard (SV-1).

The log is trimmed and the run store holds only runs, so the leases are stored as a run: the only
one of the reserved ID `LEASES_ID`. It starts and ends in one group, whose `LeasesChanged` record
has all leases, and it is kept for ever. The same ticket deletes its predecessor. Lists and exports
leave it out, and an engine that is not a server ignores it.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.base.format_levels import FormatLevel
from fusee.engine.run_state import records_of
from fusee.engine.run_table import LEASES_ID
from fusee.record.group import CLOSES, STARTS, encode_deletion, encode_group, encode_records
from fusee.record.kinds import Closed, LeasesChanged, Started, Status

if TYPE_CHECKING:
    from fusee.base.ids import Ticket
    from fusee.engine.run_table import RunTable
    from fusee.record.kinds import LimitsChanged
    from fusee.server.shared_log import SharedLog

_NO_LEASES = LeasesChanged(0, 0, 0, ())


def read_leases(table: RunTable) -> LeasesChanged:
    """Return the last committed leases. Raises `RunStoreDamaged`."""
    run = table.latest(LEASES_ID)
    records = [] if run is None else records_of(run)[0]
    return next((record for record in records if type(record) is LeasesChanged), _NO_LEASES)


def append_leases(log: SharedLog, leases: LeasesChanged) -> Ticket:
    """Replace the recorded leases."""
    return replace_hidden_run(log, LEASES_ID, leases)


def replace_hidden_run(
    log: SharedLog, hidden_id: str, record: LeasesChanged | LimitsChanged
) -> Ticket:
    """Append the run that holds a record under a reserved ID, and delete its predecessor."""
    at_us, ordinal = record.at_us, log.last_ordinal(hidden_id) + 1
    started = Started("", "", b"", b"", at_us, retention_s=0, format_level=FormatLevel.SERVER_MODE)
    records = encode_records([started, record, Closed(Status.COMPLETED, at_us)])
    groups = [encode_group(hidden_id, ordinal, STARTS | CLOSES, records)]
    if ordinal > 1:
        groups.append(encode_deletion(hidden_id, ordinal - 1))
    return log.append_own(hidden_id, groups)
