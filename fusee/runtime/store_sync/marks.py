"""Marks in the log: there each run store deletes what is over, and replicas make checkpoints."""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.base.errors import RunStoreDamaged
from fusee.base.logging import logger
from fusee.engine.projection.retention import next_mark_us

if TYPE_CHECKING:
    import asyncio
    from collections.abc import Callable

    from fusee.runtime.backends.interface import EngineNode
    from fusee.store.reader import Reader

LOGGER = logger("fusee")
DELAY_S_MAX = 3600.0
"""The wall clock may be set meanwhile."""
LOOK_S = 10.0
"""So soon after others have ended it is seen whether they are kept for less time."""
RETRY_S = 1.0
"""A write is in flight, or another replica leads, and marks for all."""


class MarkScheduler:
    """Has the log marked when the time of a closed run is over, or it has grown by so much."""

    def __init__(
        self,
        node: EngineNode,
        index: Reader,
        loop: asyncio.AbstractEventLoop,
        mark_bytes: int | None,
        is_wanted: Callable[[], bool] = lambda: False,
    ) -> None:
        """`mark_bytes` is None where no checkpoints are made: an engine that is alone.

        `is_wanted` is whether another replica waits for one.
        """
        self.is_wanted = is_wanted
        self._node = node
        self._index = index
        self._loop = loop
        self._mark_bytes = mark_bytes
        self._marked_bytes = -1
        """Behind the mark that lies there the next one is on its way."""
        self._marked_us = 0
        self._has_failed = False
        self._timer: asyncio.Handle | None = None
        self._timer_due_s = 0.0
        """Kept here because uvloop's handle has no `when()` for a delay below 0.5 ms."""
        # Nothing may be written for days. Not at once: damage in the store must not end an opening.
        self._look_in(0)

    def look(self, fed_bytes: int, marked_bytes: int) -> None:
        """The store has changed: so much was written, and so much of it before the last mark."""
        is_due = self._mark_bytes is not None and fed_bytes - marked_bytes >= self._mark_bytes
        # The next one may be due before the store has said that it came to this one.
        if is_due and marked_bytes != self._marked_bytes and self._node.mark():
            self._marked_bytes = marked_bytes
        if self._timer is None:
            self._plan()
        elif self._timer_due_s > self._loop.time() + LOOK_S:
            self._look_in(LOOK_S)

    def mark_now(self) -> None:
        """Have the log marked at once, where this replica leads."""
        self._node.mark()

    def _look_in(self, delay_s: float) -> None:
        self.close()
        self._timer_due_s = self._loop.time() + min(delay_s, DELAY_S_MAX)
        self._timer = self._loop.call_at(self._timer_due_s, self._plan)

    def _plan(self) -> None:
        """Have the log marked if a run is over, or see when the first one will be."""
        self._timer = None
        node = self._node
        if node.stopped is not None:
            return
        try:
            due_us = next_mark_us(self._index.first_expiry_us(), self._marked_us)
        except RunStoreDamaged as error:
            if not self._has_failed:
                LOGGER.error("old runs stay until it is known which they are: %s", error)
            self._has_failed = True
            self._look_in(LOOK_S)
            return
        self._has_failed = False
        if due_us is None:
            return
        now_us = node.now_us()
        if due_us > now_us:
            self._look_in((due_us - now_us) / 1e6)
        elif node.mark():
            self._marked_us = now_us
        else:
            self._look_in(RETRY_S)

    def close(self) -> None:
        """Mark nothing any more."""
        if self._timer is not None:
            self._timer.cancel()
