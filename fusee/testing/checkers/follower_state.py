"""An engine that follows equals one that was rebuilt from the committed log.

Asked of a backup at any moment, and above all right after it has lost the lead: nothing of what
it did as a primary may be left but what a quorum has decided.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.base.limits import SHARD_COUNT
from fusee.engine.projection.recovery import Recovery
from fusee.engine.run_state import RunState
from fusee.engine.timers import PARKED_POSITION
from fusee.testing.checkers.rebuilt_state import compare

if TYPE_CHECKING:
    from collections.abc import Container, Iterable, Iterator

    from fusee.engine.core import Core
    from fusee.log.batch import Batch
    from fusee.testing.checkers.comparison import Compared


def not_as_rebuilt(core: Core, committed: Iterable[Batch], over: Container[str] = ()) -> Compared:
    """Compare an engine that follows with what the batches it has folded make of a new one.

    It may lack the runs that are `over`.
    """
    recovery = Recovery(SHARD_COUNT)
    for batch in committed:
        recovery.apply(batch)
    compared = compare(core.table, recovery.finish(), over)
    compared.wrong.extend(_left_over(core))
    return compared


def _left_over(core: Core) -> Iterator[str]:
    """Yield a sentence for everything that only an engine that leads has."""
    for name, things in (
        ("runs wait for a turn", core.ready),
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
