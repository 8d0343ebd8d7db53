"""Whether the application's event loop still turns, asked from beside it."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from fusee.base.clock import Clock
    from fusee.io.host.wakeup import Wake


class LoopProbe:
    """Asks a loop, from another thread, whether it still turns."""

    def __init__(self, wake: Wake, clock: Clock) -> None:
        self._wake = wake
        self._clock = clock
        self._asked_ns: int | None = None

    def feel(self) -> float:
        """Return for how long an answer is owed, in ms; ask again once it has come."""
        now_ns, asked_ns = self._clock.monotonic_ns(), self._asked_ns
        if asked_ns is not None:
            return (now_ns - asked_ns) / 1e6
        self._asked_ns = now_ns
        self._wake(self._answer)
        return 0.0

    def _answer(self) -> None:
        self._asked_ns = None
