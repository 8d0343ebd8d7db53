"""Check that every armed timer belongs to an open run."""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.engine.runs.run_state import RunState
from fusee.engine.timers import (
    PARKED_POSITION,
    PREFETCH_POSITION,
    QUEUES_POSITION,
    TRIAL_POSITION,
    TimerKey,
)
from sim.checkers.parked_runs import stored_dues
from sim.checkers.stalled_queues import admitter_of

if TYPE_CHECKING:
    from collections.abc import Iterator

    from fusee.engine.core import Core


def leftover_timers(core: Core) -> Iterator[str]:
    """Yield a message for each armed timer that no open run owns."""
    only_stored: list[TimerKey] = []
    for key in sorted(core.timers.live):
        if key.position == QUEUES_POSITION:
            admitter = admitter_of(core)
            if admitter is None or key != admitter._timer:  # pyright: ignore[reportPrivateUsage]
                yield "a timer of the queues is not the one that their admitter has set"
            continue
        if key.position in (PREFETCH_POSITION, TRIAL_POSITION):
            continue  # The engine's own timers.
        run = core.table.remembered(key.workflow_id)
        if run is None:  # The check must not load the run into memory.
            only_stored.append(key)
        elif not (
            isinstance(run, RunState) and run.is_open and run.timers.get(key.position) == key
        ):
            yield _armed_for_nobody(key)
    if only_stored:
        parked = {(*due, PARKED_POSITION) for due in stored_dues(core.table.index)}
        yield from (_armed_for_nobody(key) for key in only_stored if key not in parked)


def _armed_for_nobody(key: TimerKey) -> str:
    return f"a timer of {key.workflow_id}/{key.ordinal}/{key.position} belongs to no open run"
