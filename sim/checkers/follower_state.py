"""Check that a backup's engine equals one that is rebuilt from the committed log.

This holds at any moment, and matters most right after a primary was deposed: only its committed
work may remain.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.base.limits import SHARD_COUNT
from fusee.engine.projection.recovery import Recovery
from fusee.engine.runs.run_state import RunState
from fusee.engine.timers import PARKED_POSITION
from sim.checkers.rebuilt_state import compare

if TYPE_CHECKING:
    from collections.abc import Container, Iterable, Iterator

    from fusee.engine.core import Core
    from fusee.log.batch import Batch
    from sim.checkers.comparison import Comparison


def compare_with_rebuilt(
    core: Core, committed: Iterable[Batch], over: Container[str] = ()
) -> Comparison:
    """Compare a backup's engine with one that is rebuilt from the batches it has applied.

    The runs in `over` are past their retention and may be missing.
    """
    recovery = Recovery(SHARD_COUNT)
    for batch in committed:
        recovery.apply(batch)
    compared = compare(core.table, recovery.finish(), over)
    compared.wrong.extend(_left_over(core))
    return compared


def _left_over(core: Core) -> Iterator[str]:
    """Yield a message for each piece of state that only a primary's engine may have."""
    for name, things in (
        ("runs wait for a turn", core.ready or core.replaying),
        ("steps are about to start", core.starting),
        ("outputs wait at the gate", core.gate),
        ("timers are armed", core.timers),
        ("ends are waited for", core.table.awaited),
    ):
        if len(things):
            yield f"{len(things)} {name}"
    for run in core.table.in_memory():
        if isinstance(run, RunState):
            has = [name for name in _OF_A_REIGN if getattr(run, name)]
            if run.timers.keys() - {PARKED_POSITION}:
                has.append("timers")
            if has or not run.is_open or run.signals is not None:
                yield f"run {run.key} still has {', '.join(has) or 'signals or an end'}"


_OF_A_REIGN = (
    "attempts",
    "finishing",
    "held",
    "in_flight",
    "inbox",
    "last_ticket",
    "outbox",
    "program",
    "queries",
    "queued",
    "viewing",
)
