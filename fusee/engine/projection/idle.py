"""Tell from its records that a run has nothing to do, although it is not parked (FL-9).

A worker parks an idle run only after some seconds, so the last worker of a fleet leaves such runs
behind. In doubt a run is not idle: that starts a worker in vain, but leaves no work undone.
"""

from collections.abc import Iterable
from math import inf

from fusee.record import kinds
from fusee.record.kinds import Action, OpKind

_WAITS = OpKind.SLEEP, OpKind.WAIT
_NOTES = (
    *(kinds.BuildChanged, kinds.Described, kinds.Drawn, kinds.Encrypted, kinds.Heartbeat),
    *(kinds.Parked, kinds.Patched, kinds.StatusText, kinds.ValueRead),
)
"""These records give the code no reason to run."""


def is_idle(records: Iterable[kinds.StoredRecord], now_us: int) -> bool:
    """Return whether an open run waits only for signals, and for times that have not come."""
    turn_us: float = 0
    """When the code needs a turn, apart from its operations."""
    deadline_us: float = inf
    due_us: dict[int, float] = {}
    for record in records:
        match record:
            case kinds.Scheduled():
                turn_us = inf
                due_us[record.position] = (record.due_us or inf) if record.op in _WAITS else 0
            case kinds.Completed(delivered=True) | kinds.Delivered():
                turn_us = inf
                due_us.pop(record.position, None)
            case kinds.Completed():
                due_us[record.position] = 0
            case kinds.AttemptFailed():
                due_us[record.position] = record.due_us
            case kinds.Configured():
                turn_us, deadline_us = record.start_us, record.deadline_us or inf
            case kinds.Reset():
                return False  # The records that it has copied look like turns of this run.
            case kinds.Controlled(action=Action.PAUSE):
                pass
            case _ if not isinstance(record, _NOTES):
                turn_us = 0
            case _:
                pass
    return min(turn_us, deadline_us, *due_us.values()) > now_us
