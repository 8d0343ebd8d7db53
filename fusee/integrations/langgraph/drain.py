"""Stop a graph between its nodes while the engine closes or hands over the lead (LG-7)."""

import asyncio
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager

lazy from fusee.executor.attempt import Attempt
lazy from fusee.integrations.langgraph.callbacks import Callbacks

_POLL_S = 0.01


class Drain:
    """Pauses each graph of a step at its next checkpoint, and ends the step once no node works."""

    def __init__(self, attempt: Attempt, callbacks: Callbacks) -> None:
        self._attempt = attempt
        self._callbacks = callbacks
        self._loop = asyncio.get_running_loop()
        self._paused: list[str] = []
        """For each paused graph, the namespace of the task that has called it."""

    async def pause_if_draining(self, caller: str) -> None:
        """Wait for the end of the step. A graph on another loop would miss it, and goes on."""
        if self._attempt.draining and asyncio.get_running_loop() is self._loop:
            self._paused.append(caller)
            try:
                await asyncio.Event().wait()
            finally:
                self._paused.remove(caller)

    @asynccontextmanager
    async def watching(self) -> AsyncGenerator[None]:
        """Cancel the block once the graph has paused, so that the next engine goes on with it."""
        async with asyncio.timeout(None) as limit:
            watcher = asyncio.create_task(self._stop_when_idle(limit))
            try:
                yield
            finally:
                watcher.cancel()

    async def _stop_when_idle(self, limit: asyncio.Timeout) -> None:
        await self._attempt.wait_draining()
        while not self._is_idle():  # noqa: ASYNC110  (Nodes in other threads end without an event.)
            await asyncio.sleep(_POLL_S)
        await self._attempt.wait_closing()  # From now on, the step's outcome is not recorded.
        limit.reschedule(0)

    def _is_idle(self) -> bool:
        """Return whether a graph has paused, and each running task only waits for such a graph."""
        return bool(self._paused) and all(
            any(caller.startswith(task) for caller in self._paused)
            for task in self._callbacks.running_tasks()
        )
