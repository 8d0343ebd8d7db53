"""CPU-bound sync steps: while one runs, the node's thread in its process gets no time.

This fault belongs to the application, so it does not stop with the others. A step that starves one
primary starves every primary that calls it, and only Fusee can end that, by back-off or by keeping
the outcome (LD-6 to LD-8). The liveness check counts the calls of such a step after the other
faults have stopped.
"""

from __future__ import annotations

from collections import Counter
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Callable
    from random import Random

    from fusee.vr.state import ProtocolTiming
    from sim.cluster.process import ReplicaProcess

STARVE: Final = "starve"
STARVATION_MARKS: Final = ("fault:starve", "starve:holds-lock", "starve:called-again")
CALLS_MAX: Final = 6
"""Twice on each of three replicas. A replica that has finished the step does not call it again,
but it may be elected once more before its own function has reported."""


class Starvation:
    """Makes the first few sync steps that are called starve their node, at every call."""

    def __init__(
        self, blame: Callable[[str], None], time_us: int, steps: int, *, holds_lock: bool = False
    ) -> None:
        """A first call takes `time_us`. One that `holds_lock` stops the application's loop too."""
        self.may_repeat = False
        """Whether a step may be called more often. It then starves its node no longer."""
        self._is_peace = True
        self.calls: Counter[tuple[str, int]] = Counter()
        """By key and attempt, since the last of the other faults."""
        self._blame = blame
        self._time_us = time_us
        self._steps = self._steps_left = steps
        self._holds_lock = holds_lock
        self._starving: set[tuple[str, int]] = set()

    def set_peace(self, is_peace: bool) -> None:
        """Say whether the other faults have ended. The next few new steps starve their node too."""
        self._is_peace = is_peace
        self._steps_left = self._steps
        self.calls.clear()

    def on_call(self, process: ReplicaProcess, key: str, attempt: int) -> None:
        """A sync step function is being called."""
        step, world = (key, attempt), process.world
        if step in self._starving:
            world.marks.hit("starve:called-again")
        elif self._steps_left:
            self._steps_left -= 1
            self._starving.add(step)
        else:
            return
        if not self._is_peace:
            self.calls.clear()
        self.calls[step] += 1
        if self.calls[step] > CALLS_MAX:
            if not self.may_repeat:
                self._blame(f"step {key} deposes its primary and runs again without bound (LD-6)")
            return  # The seed can end now.
        world.marks.hit("fault:starve")
        if self._holds_lock:
            world.marks.hit("starve:holds-lock")
        world.trace.add(world.now_us, "starved", world.slot, key)
        # Each call takes longer than the last. With equal times the replicas wake in step, and a
        # primary can be back just before the others have a quorum to depose it: luck, no remedy.
        silence_us = process.node.node.replica.state.timing.silence_ns // 1000
        longer_us = 2 * silence_us * (self.calls[step] - 1)
        process.compute(self._time_us + longer_us, holds_lock=self._holds_lock)


def draw_starvation(
    random: Random, without: frozenset[str], timing: ProtocolTiming, blame: Callable[[str], None]
) -> Starvation | None:
    """Draw the starvation of a seed; one of three has some."""
    if random.random() >= 1 / 3 or STARVE in without:
        return None
    time_us = round(timing.silence_ns / 1000 * random.choice([0.8, 1.5, 3.0]))
    return Starvation(blame, time_us, random.randint(1, 2), holds_lock=random.random() < 0.5)
