"""Nothing of a run that has ended stays behind: every armed timer belongs to an open run."""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.engine.run_state import RunState
from fusee.engine.timers import LOOK_POSITION, PARKED_POSITION, TimerKey
from fusee.testing.checkers.parked_runs import stored_dues

if TYPE_CHECKING:
    from collections.abc import Iterator

    from fusee.engine.core import Core


def leftover_timers(core: Core) -> Iterator[str]:
    """Yield a sentence for each armed timer that no open run knows of."""
    only_stored: list[TimerKey] = []
    for key in sorted(core.timers.live):
        if key.position == LOOK_POSITION:
            continue  # The engine's own.
        run = core.table.remembered(key.workflow_id)
        if run is None:  # It must not come back to memory for being looked at.
            only_stored.append(key)
        elif not (
            isinstance(run, RunState) and run.is_open and run.timers.get(key.position) == key
        ):
            yield _armed_for_nobody(key)
    if only_stored:
        parked = {(*due, PARKED_POSITION) for due in stored_dues(core.table.index)}
        yield from (_armed_for_nobody(key) for key in only_stored if key not in parked)


def _armed_for_nobody(key: TimerKey) -> str:
    return f"a timer of {key.workflow_id}/{key.ordinal}/{key.position} is armed for nobody"
