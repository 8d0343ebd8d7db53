"""The services that a `WorkflowLoop` needs from the engine: the time, and durable timers.

The loop has no clock and no selector. The time is constant within a turn and comes from the
journal. A timer is an operation of the run with its own position, so it survives a crash. The
simulator implements the same protocol with virtual time.
"""

from collections.abc import Callable
from typing import Protocol

from fusee.loop.evict import Evicted


class LoopHost(Protocol):
    """The engine's interface to one loop."""

    def now_us(self) -> int:
        """Return the time of the current turn, in microseconds since the epoch."""
        ...

    def start_timer(self, due_us: int, fire: Callable[[], None], name: str) -> int:
        """Start a durable timer and return its position in the run.

        `fire` is called at most once, at the turn that delivers the timer, before
        `run_until_idle`. `name` is a label, and must be the same on every Python version.
        """
        ...

    def cancel_timer(self, position: int) -> None:
        """Remove a timer that has not fired."""
        ...

    def note_wakeup(self) -> None:
        """Note that a callback was queued between two turns. Any thread may call this."""
        ...


class DetachedHost:
    """The host of an evicted run's loop. Code that refused to unwind may still call it."""

    def now_us(self) -> int:
        """Return a constant time."""
        return 0

    def start_timer(self, due_us: int, fire: Callable[[], None], name: str) -> int:
        """Raise `Evicted`, because the run can start no more timers."""
        raise Evicted

    def cancel_timer(self, position: int) -> None:
        """Do nothing."""

    def note_wakeup(self) -> None:
        """Do nothing."""


DETACHED_HOST = DetachedHost()
