"""Write hidden records on a server, whose run table gets them only when they commit."""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.base.format_levels import FormatLevel
from fusee.engine.runs.hidden_runs import HiddenRuns, hidden_groups
from fusee.engine.runs.run_table import LEASES_ID, LIMITS_ID, NAMESPACE_ID, QUEUES_ID

if TYPE_CHECKING:
    from collections.abc import Sequence

    from fusee.base.ids import Ticket
    from fusee.engine.core import Core
    from fusee.engine.runs.hidden_runs import HiddenRecord, R
    from fusee.server.shared_log import SharedLog

_FIXED_LEVELS = {
    LEASES_ID: FormatLevel.SERVER_MODE,
    LIMITS_ID: FormatLevel.SERVER_MODE,
    QUEUES_ID: FormatLevel.SERVER_MODE,
    NAMESPACE_ID: FormatLevel.DATABASE,
}
"""The format level that a server stores in the runs of these IDs. Others get the group's level."""


class ServerHiddenRuns(HiddenRuns):
    """The hidden records of one reign. It remembers the last one that it appended to each ID."""

    def __init__(self, core: Core, shared: SharedLog) -> None:
        super().__init__(core.log, core.table, core.gate, core.wake)
        self._shared = shared
        self._appended: dict[str, HiddenRecord] = {}

    def last_ordinal(self, hidden_id: str) -> int:
        return self._shared.last_ordinal(hidden_id)

    def latest(self, hidden_id: str, kind: type[R]) -> R | None:
        record = self._appended.get(hidden_id)
        return record if isinstance(record, kind) else super().latest(hidden_id, kind)

    def append(
        self, hidden_id: str, records: Sequence[HiddenRecord], deleted: Sequence[int] = ()
    ) -> Ticket:
        level = _FIXED_LEVELS.get(hidden_id, self._log.format_level)
        groups = hidden_groups(hidden_id, self.last_ordinal(hidden_id), records, deleted, level)
        ticket = self._shared.append_own(hidden_id, groups)
        self._appended[hidden_id] = records[-1]
        return ticket
