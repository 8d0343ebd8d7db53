"""Schedule the engine's background work by time and by bytes (SP-3).

Feeding the run store, weighing runs in memory and checking free space can all lag behind the
commits. Doing them after every iteration would cost a step more than its own records do. So they
run `DELAY_S` after the engine became active, or as soon as `DUE_BYTES` have gone to the log. An
idle engine has no timer here.
"""

from collections.abc import Callable
lazy import asyncio

from fusee.base.limits import KIB
lazy from fusee.runtime.engine_node import EngineNode

DELAY_S = 0.05
"""A fifth of the shortest pause between two transactions of the run store (RS-26)."""
DUE_BYTES = 128 * KIB
"""Less than the smallest batches fill in the node's cache, so the store is fed from memory."""


class TickScheduler:
    """Call `work` when it is due. Not thread-safe: use it on the application's loop."""

    __slots__ = ("_due_bytes", "_loop", "_node", "_timer", "_work")

    def __init__(
        self, loop: asyncio.AbstractEventLoop, node: EngineNode, work: Callable[[], None]
    ) -> None:
        self._loop = loop
        self._node = node
        self._work = work
        self._due_bytes = 0
        self._timer: asyncio.TimerHandle | None = None

    def note_activity(self) -> None:
        """Do the work if enough bytes were flushed, or else make sure that a timer does it."""
        if self._node.bytes_flushed >= self._due_bytes:
            self._run()
        if self._timer is None:
            self._timer = self._loop.call_later(DELAY_S, self._on_timer)

    def make_due(self) -> None:
        """Do the work at the next activity, however little was flushed."""
        self._due_bytes = 0

    def close(self) -> None:
        """Cancel the timer."""
        if self._timer is not None:
            self._timer.cancel()

    def _run(self) -> None:
        self._due_bytes = self._node.bytes_flushed + DUE_BYTES
        self._work()

    def _on_timer(self) -> None:
        self._timer = None
        self._run()
        if self._node.uncommitted and self._node.stopped is None:
            self.note_activity()  # The commit may not be followed by an iteration.
