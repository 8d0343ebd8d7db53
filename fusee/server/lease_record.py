"""Store the leases in the log, so that the next primary knows who held which shard (SV-1).

The leases are one `LeasesChanged` record, in the only hidden run of `LEASES_ID`. An engine that is
not a server ignores it.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.base.format_levels import FormatLevel
from fusee.engine.hidden_runs import hidden_groups
from fusee.engine.run_state import records_of
from fusee.engine.run_table import LEASES_ID
from fusee.record.kinds import LeasesChanged

if TYPE_CHECKING:
    from fusee.base.ids import Ticket
    from fusee.engine.run_table import RunTable
    from fusee.record.kinds import LimitsChanged, QueuesChanged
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
    log: SharedLog, hidden_id: str, record: LeasesChanged | LimitsChanged | QueuesChanged
) -> Ticket:
    """Append the run that holds a record under a reserved ID, and delete its predecessor."""
    last = log.last_ordinal(hidden_id)
    deleted = [last] if last else []
    groups = hidden_groups(hidden_id, last, [record], deleted, FormatLevel.SERVER_MODE)
    return log.append_own(hidden_id, groups)
