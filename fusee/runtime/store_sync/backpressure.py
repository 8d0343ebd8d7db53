"""Apply backpressure when the run store lags behind the log.

New work waits until the store catches up. If no transaction succeeds for 5 s meanwhile, the store
is reported as stuck, so that a primary can hand over (RS-24). A timer detects this, because a
hanging transaction reports nothing and an engine whose calls all wait does not iterate.
"""

from collections.abc import Callable
lazy import asyncio

from fusee.base.limits import STORE_STUCK_S
from fusee.base.logging import logger

LOGGER = logger("fusee")


class StoreBackpressure:
    """Tracks whether one store is behind or stuck. Use it on the application's loop."""

    def __init__(
        self,
        loop: asyncio.AbstractEventLoop,
        slow: Callable[[bool], None],
        on_stuck: Callable[[bool], None],
        may_stand: Callable[[], bool] = lambda: False,
    ) -> None:
        """`slow` turns backpressure on and off (RS-10); `on_stuck` reports a stuck store.

        While `may_stand` returns true, a store that makes no progress is not stuck.
        """
        self._may_stand = may_stand
        self.is_slowed = self._is_stuck = False
        self._loop = loop
        self._slow, self._on_stuck = slow, on_stuck
        self._timer: asyncio.TimerHandle | None = None

    def update(self, is_behind: bool) -> None:
        """Turn backpressure on or off, and start the timer if the store is behind."""
        if is_behind is not self.is_slowed:
            self.is_slowed = is_behind
            self._slow(is_behind)
        if is_behind and self._timer is None:
            self._timer = self._loop.call_later(STORE_STUCK_S, self._report_stuck)

    def clear_stuck(self) -> None:
        """Reset the timer, because a transaction has succeeded or the store is being closed."""
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        if self._is_stuck:
            self._is_stuck = False
            self._on_stuck(False)

    def _report_stuck(self) -> None:
        if self._may_stand():
            self._timer = self._loop.call_later(STORE_STUCK_S, self._report_stuck)
            return
        LOGGER.diagnose(
            "store-behind",
            "the run store is far behind the log and makes no progress: check its disk",
        )
        self._is_stuck = True
        self._on_stuck(True)
