"""A run's inbox: the outcomes that have arrived and wait for a turn.

The code receives each outcome in a turn. If the code cannot run (the run is held, unloaded or
replaying, or the engine is draining), the outcome is recorded as undelivered and delivered later.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.engine.program import OpResult
from fusee.record.kinds import Completed, Outcome

if TYPE_CHECKING:
    from fusee.engine.core import Core
    from fusee.engine.run_state import RunState
    from fusee.record.kinds import AnyRecord


def has_arrived(run: RunState, position: int) -> bool:
    """Whether an outcome of the operation waits for its turn: then there will be no other."""
    return any(type(item) is OpResult and item.position == position for item in run.inbox)


def forget_arrived(core: Core, run: RunState, position: int) -> None:
    """Drop what waits for its turn: the operation has another outcome, or is wanted no more.

    Else it would be recorded beside the one that counts if the run left memory (rule J-10).
    """
    for item in run.inbox:
        if type(item) is OpResult and item.position == position:
            if item.weight:
                lift(core, item)
            run.inbox.remove(item)
            return


def record_unseen(core: Core, run: RunState, arrival: OpResult) -> None:
    """Record an outcome that the code cannot see yet; the function never runs again for it."""
    now_us = core.log.now_us()
    record = Completed(
        arrival.position, arrival.outcome, now_us, arrival.payload, False, 0, arrival.attempt
    )
    core.append(run, [record])
    core.wake()
    if run.program is not None and not core.draining:
        arrival.recorded = True
        run.inbox.append(arrival)


def keep_arrived(core: Core, run: RunState) -> None:
    """Record the outcomes that wait for a turn which will not come: the run is held, or parked.

    Without this a function would run again though the process did not fail.
    """
    now_us = core.log.now_us()
    arrived = [
        item for item in run.inbox if type(item) is OpResult and item.outcome is not Outcome.SIGNAL
    ]
    assert len({item.position for item in arrived}) == len(arrived), "one operation, one outcome"
    records: list[AnyRecord] = [
        Completed(item.position, item.outcome, now_us, item.payload, False, 0, item.attempt)
        for item in arrived
        if not item.recorded
    ]
    clear_inbox(core, run)
    if records:
        core.append(run, records)
        core.wake()


def lift(core: Core, arrival: OpResult) -> None:
    """An outcome that was weighed waits no more."""
    weight, arrival.weight = arrival.weight, 0
    core.log.weigh(-weight)


def clear_inbox(core: Core, run: RunState) -> None:
    """Forget what waits for a turn of the run."""
    for item in run.inbox:
        if type(item) is OpResult and item.weight:
            lift(core, item)
    run.inbox.clear()
