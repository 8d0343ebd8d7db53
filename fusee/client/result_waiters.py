"""Waits for the ends of runs: however many wait for one run, its end is asked for once."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from collections.abc import Callable, Coroutine

    from fusee.record.kinds import Closed


class ResultWaiters:
    """The subscriptions of one replica. Lives on the application's loop."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop
        self._ends: dict[tuple[str, int], _End] = {}

    async def wait(
        self, workflow_id: str, ordinal: int, ask: Callable[[], Coroutine[Any, Any, Closed]]
    ) -> Closed:
        """Return how a run ended; only the first who waits for it has to `ask`."""
        key = workflow_id, ordinal
        end = self._ends.get(key)
        if end is None:
            end = self._ends[key] = _End(self._loop.create_task(ask()))
        end.waiters += 1
        try:
            return await asyncio.shield(end.task)
        finally:
            end.waiters -= 1
            if not end.waiters:
                end.task.cancel()
                if self._ends.get(key) is end:
                    del self._ends[key]


class _End:
    """One subscription to the end of a run."""

    __slots__ = ("task", "waiters")

    def __init__(self, task: asyncio.Task[Closed]) -> None:
        self.task = task
        self.waiters = 0
