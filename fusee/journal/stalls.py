"""Read from a journal how often a step has stalled its primary, and what follows (CL-5 to CL-7)."""

from collections.abc import Sequence
from typing import Final

lazy from fusee.journal.history import History
lazy from fusee.record.kinds import Stalled

STALLS_OF_A_SUSPECT: Final = 2
BLAME_MAX: Final = 3
"""A stall in a trial alone has this blame if no step of another run was running, and else 1."""
TRIAL_US_MAX: Final = 3_600_000_000
"""A trial delays those of other runs, so a step that stalls its primary later is not held."""


def open_stalls(history: History) -> list[Stalled]:
    """Return the stalls in which a step was running that still has no outcome."""
    if not history.stalls:
        return []
    done = {record.position for record in history.deliveries}
    done.update(history.undelivered, history.completions)
    return [stall for stall in history.stalls if not done.issuperset(stall.positions)]


def is_proven(stalls: Sequence[Stalled]) -> bool:
    """Return whether these stalls show that their run is the cause."""
    return sum(stall.blame for stall in stalls) >= BLAME_MAX


def trial_us(stalls: Sequence[Stalled]) -> int:
    """Return how long a primary must survive the step: half as long again as the last one did."""
    return min(stalls[-1].after_us * 3 // 2, TRIAL_US_MAX)
