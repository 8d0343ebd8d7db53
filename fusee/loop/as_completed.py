"""`asyncio.as_completed` for runs, with the behaviour of the run's version of asyncio.

3.11, 3.12    the tasks and the timeout start when the first item is taken
from 3.13     they start at the call
from 3.15     also, an item whose wait is cancelled is offered again
"""

import asyncio
import inspect
from collections.abc import Coroutine, Iterable
from typing import Any, Self, cast

lazy from fusee.loop.handles import TimerHandle
lazy from fusee.loop.workflow_loop import WorkflowLoop


class AsCompleted:
    """The result of `as_completed`: iterates over awaitables, or asynchronously over futures."""

    def __init__(self, awaitables: Iterable[Any], *, timeout: float | None = None) -> None:
        self._loop = cast("WorkflowLoop", asyncio.get_running_loop())
        self._unstarted: Iterable[Any] | None = awaitables
        self._timeout = timeout
        self._timer: TimerHandle | None = None
        self.running: set[asyncio.Future[Any]] = set()
        self._finished: asyncio.Queue[asyncio.Future[Any] | None] = asyncio.Queue()
        """Futures in the order in which they finished. None stands for one that timed out."""
        self._items_left = 0
        if self._loop.semantics.asyncio_version >= (3, 13):
            self._start()

    def __iter__(self) -> Self:
        return self

    def __aiter__(self) -> Self:
        return self

    def __next__(self) -> Coroutine[Any, Any, Any]:
        if not self._take_item():
            raise StopIteration
        return self._next_result()

    async def __anext__(self) -> asyncio.Future[Any]:
        if not self._take_item():
            raise StopAsyncIteration
        return await self._next_future()

    def _start(self) -> None:
        awaitables, self._unstarted = self._unstarted, None
        if awaitables is None:
            return
        if inspect.isawaitable(awaitables):
            raise TypeError(f"as_completed takes an iterable, not a {type(awaitables).__name__}")
        # A builtin set, as in asyncio: journals depend on its order, which is by creation number.
        self.running = {asyncio.ensure_future(one) for one in dict.fromkeys(awaitables)}
        self._items_left = len(self.running)
        for future in self.running:
            future.add_done_callback(self._on_finished)
        if self.running and self._timeout is not None:
            self._timer = self._loop.call_later(self._timeout, self._on_timeout)

    def _take_item(self) -> bool:
        self._start()
        if not self._items_left:
            return False
        self._items_left -= 1
        return True

    def _on_finished(self, future: asyncio.Future[Any]) -> None:
        if future in self.running:
            self.running.remove(future)
            self._finished.put_nowait(future)
            if not self.running and self._timer is not None:
                self._timer.cancel()

    def _on_timeout(self) -> None:
        late, self.running = self.running, set()
        for future in late:
            future.remove_done_callback(self._on_finished)
            self._finished.put_nowait(None)

    async def _next_future(self) -> asyncio.Future[Any]:
        try:
            future = await self._finished.get()
        except asyncio.CancelledError:
            if self._loop.semantics.asyncio_version >= (3, 15):
                self._items_left += 1
            raise
        if future is None:
            raise TimeoutError
        return future

    async def _next_result(self) -> Any:
        return (await self._next_future()).result()
