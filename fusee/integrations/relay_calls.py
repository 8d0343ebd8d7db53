"""A relay's calls of the database: one at a time, and on PostgreSQL within a time limit (DB-24).

The watchdog ends a statement that gets no answer. It cannot end an attempt to connect, for which
some drivers wait for ever. So the relay abandons such a call, and goes on in a new thread.
"""

import asyncio
from collections.abc import Callable, Coroutine
from contextvars import Context
from typing import Any

from fusee.integrations.connection import Driver, run_inline
from fusee.io.host.wakeup import wake_loop
lazy from fusee.io.host.environment import Environment, Threads

ABANDONED_MAX = 32
"""While so many abandoned calls have not returned, no further call is made."""
CLEAN_UP_S = 2.0
"""How long a cancelled call gets to end on SQLite, or to close its connection if it is async."""


class DatabaseCalls:
    """Awaits coroutine functions that use the database. A synchronous library gets one thread."""

    def __init__(self, driver: Driver, environment: Environment, limit_s: float) -> None:
        self._driver, self._environment, self._limit_s = driver, environment, limit_s
        self._threads: Threads | None = None
        self._turn = asyncio.Lock()
        self._unfinished: set[object] = set()
        """The tasks, or a token for each call in a thread."""

    async def __call__[T](self, work: Callable[..., Coroutine[Any, Any, T]], /, *args: Any) -> T:
        """Return what `work(*args)` returns. Raises `TimeoutError`."""
        async with self._turn:
            if len(self._unfinished) >= ABANDONED_MAX:
                raise TimeoutError(f"the database has not answered {ABANDONED_MAX} calls")
            return await self._call(work, *args)

    def close(self) -> None:
        """End the thread. A later call starts another."""
        if self._threads is not None:
            self._threads.close()
            self._threads = None

    async def _call[T](self, work: Callable[..., Coroutine[Any, Any, T]], *args: Any) -> T:
        is_async = self._driver.is_async
        call = self._in_task(work(*args)) if is_async else self._in_thread(work, *args)
        try:
            await asyncio.wait(
                [call], timeout=self._limit_s if self._driver.is_postgresql else None
            )
        except asyncio.CancelledError:
            try:
                if not self._driver.is_postgresql:  # aiosqlite leaks if cancelled as it connects.
                    await asyncio.wait([call], timeout=CLEAN_UP_S)
            finally:
                if call.cancel() and is_async:
                    await asyncio.wait([call], timeout=CLEAN_UP_S)
            raise
        if call.done():
            return call.result()
        call.cancel()
        self.close()
        raise TimeoutError(f"the database has not answered for {self._limit_s:g} s")

    def _in_task[T](self, work: Coroutine[Any, Any, T]) -> asyncio.Future[T]:
        task = asyncio.create_task(work)
        self._unfinished.add(task)
        task.add_done_callback(self._unfinished.discard)
        task.add_done_callback(_retrieve_error)
        return task

    def _in_thread[T](
        self, work: Callable[..., Coroutine[Any, Any, T]], *args: Any
    ) -> asyncio.Future[T]:
        loop = asyncio.get_running_loop()
        future: asyncio.Future[T] = loop.create_future()
        future.add_done_callback(_retrieve_error)

        def run() -> T:
            self._unfinished.add(future)
            try:
                return run_inline(work(*args))
            finally:
                self._unfinished.discard(future)

        def take(value: T, error: BaseException | None) -> None:
            if not future.done():
                future.set_result(value) if error is None else future.set_exception(error)

        if self._threads is None:
            self._threads = self._environment.make_threads(1, wake_loop(loop))
        self._threads.submit(run, Context(), take)
        return future


def _retrieve_error(call: asyncio.Future[Any]) -> None:
    """Keep asyncio from logging the error of a call that nobody waits for any more."""
    if not call.cancelled():
        call.exception()
