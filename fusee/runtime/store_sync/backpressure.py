"""What follows when a run store is behind: new work waits, and if in vain, another replica leads.

A transaction that hangs says nothing, and calls that wait turn no loop: so a timer tells (RS-24).
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.base.limits import STORE_STUCK_S
from fusee.base.logging import logger

if TYPE_CHECKING:
    import asyncio
    from collections.abc import Callable

LOGGER = logger("fusee")


class StoreBackpressure:
    """Watches one store, on the engine's loop."""

    def __init__(
        self,
        loop: asyncio.AbstractEventLoop,
        slow: Callable[[bool], None],
        on_stuck: Callable[[bool], None],
    ) -> None:
        """`slow` is told whether new work has to wait (RS-10), `on_stuck` whether in vain."""
        self.is_slowed = self._is_stuck = False
        self._loop = loop
        self._slow, self._on_stuck = slow, on_stuck
        self._timer: asyncio.TimerHandle | None = None

    def judge(self, is_behind: bool) -> None:
        """Take note of how the store stands."""
        if is_behind is not self.is_slowed:
            self.is_slowed = is_behind
            self._slow(is_behind)
        if is_behind and self._timer is None:
            self._timer = self._loop.call_later(STORE_STUCK_S, self._stuck)

    def acquit(self) -> None:
        """The store is not stuck: a transaction has succeeded, or none is waited for any more."""
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        if self._is_stuck:
            self._is_stuck = False
            self._on_stuck(False)

    def _stuck(self) -> None:
        LOGGER.warning("the run store is far behind and gets nowhere: see to its disk")
        self._is_stuck = True
        self._on_stuck(True)
