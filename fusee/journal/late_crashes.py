"""Count the processes that a step may have killed long after it began (CL-8, CL-9).

Kills from outside also end processes during a long step, so one end proves little. A step that is
the cause shows in two ways. Each process lives about equally long after it has resumed the step,
and a process that does not resume it lives much longer.
"""

from typing import Final

from fusee.record.kinds import LateCrashes

COUNT_OF_A_SUSPECT: Final = 4
COUNT_ALONE: Final = 5
COUNT_MAX: Final = 7
LIVED_US_MAX: Final = 2_400_000_000
"""A trial delays those of other runs, so a process that lives longer clears the count."""
WAITS_MAX: Final = COUNT_ALONE + 1
"""A run whose waits keep ending with the process is cleared. By then, a second cause waits too."""
_WAIT_FACTOR: Final = 3


def after_crash(last: LateCrashes | None, now_us: int) -> LateCrashes:
    """Return a run's count, given what was recorded when the previous process ended."""
    if last is None or last.waits >= WAITS_MAX:
        return LateCrashes()
    if not last.resumed_us:
        return last
    if last.count >= COUNT_OF_A_SUSPECT:  # Surviving the trial would have cleared the count.
        return LateCrashes(last.count + 1, last.lived_us)
    lived_us = now_us - last.resumed_us
    if lived_us > LIVED_US_MAX:
        return LateCrashes()
    shorter_us, longer_us = sorted((lived_us, last.lived_us))
    if longer_us * 2 > shorter_us * 3:
        return LateCrashes(1, lived_us)
    return LateCrashes(last.count + 1, longer_us)


def trial_us(late: LateCrashes) -> int:
    """Return how long a process must survive a suspect's step."""
    return late.lived_us * 3 // 2


def wait_us(late: LateCrashes) -> int:
    """Return how long a process must survive without the step before a trial alone.

    Each process that has ended during such a wait points to another cause, and lengthens it.
    """
    return _WAIT_FACTOR * min(late.lived_us * (late.waits + 1), LIVED_US_MAX)
