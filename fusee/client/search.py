"""Answer lists and counts from the run store, in a background thread.

A query first waits until the store has everything that was committed when the query arrived.
Queries then share one connection and run one at a time, because each may read a million runs. A
query whose caller is cancelled is interrupted.
"""

import asyncio
import sqlite3
import threading
from collections.abc import Callable, Sequence
from typing import Protocol

from fusee.base.errors import Overloaded
from fusee.base.limits import SEARCHES_MAX
from fusee.io.host.background import BREAKS_MAX, END_S_MAX, run_in_background
from fusee.store.failures import unreadable
lazy from fusee.engine.core import Core
lazy from fusee.engine.reports.list_types import HoldReasons, ListRequest, RunCount, RunPage
lazy from fusee.engine.reports.page_types import Overview, PeriodName, StatusCounts
lazy from fusee.io.host.environment import BackgroundJob
lazy from fusee.io.host.wakeup import Wake
lazy from fusee.store.location import DatabaseLocation
lazy from fusee.store.reader import Reader
lazy from fusee.store.search.executor import SearchExecutor


class ApplyProgress(Protocol):
    """The part of `BatchApplier` that queries use."""

    def when_applied(self, op: int, then: Callable[[BaseException | None], object]) -> None:
        """Call `then(None)` once the store has applied a batch, or `then(error)` if it cannot."""
        ...


class SearchableStore(Protocol):
    """The open run store that queries read."""

    @property
    def index(self) -> Reader:
        """The engine's own reader, which knows whether the store is still trusted."""
        ...

    @property
    def on_damage(self) -> Callable[[], object]:
        """The function to call when a query finds the store corrupt."""
        ...

    @property
    def place(self) -> DatabaseLocation:
        """The location of the current database."""
        ...


class SearchService:
    """Answers the lists and counts of one engine. Use it on the application's loop."""

    def __init__(
        self,
        core: Core,
        store: ApplyProgress,
        stored: SearchableStore,
        feed: Callable[[], object],
        start_short_job: Callable[[Callable[[], None], str], BackgroundJob],
        wake: Wake,
        code: Sequence[tuple[str, str]],
    ) -> None:
        """`feed` passes all committed batches to the store. `code` is for `SearchExecutor`."""
        self.code: Sequence[tuple[str, str]] | None = code
        """A server replaces this with the code of its workers."""
        self._feed = feed
        self._core = core
        self._store = store
        self._stored = stored
        self._executor: SearchExecutor | None = None
        self._start_short_job = start_short_job
        self._wake = wake
        self._lock = asyncio.Lock()
        self._in_use = threading.Lock()
        """Held by the thread that uses the connection, so that `close` can wait for it."""
        self._query_count = 0

    async def find(self, request: ListRequest) -> RunPage:
        """Return one page of a list. Raises `BadQuery`, `Overloaded`, `StorageFull`."""
        return await self._answer(
            lambda executor, held, now_us: executor.find(request, held, now_us)
        )

    async def count(self, request: ListRequest) -> RunCount:
        """Count runs. Raises `BadQuery`, `Overloaded`, `StorageFull`."""
        return await self._answer(
            lambda executor, held, now_us: executor.count(request, held, now_us)
        )

    async def count_statuses(self, query: str, up_to: int | None) -> StatusCounts:
        """Count runs by status, up to a bound. Raises `BadQuery`, `Overloaded`, `StorageFull`."""
        return await self._answer(
            lambda executor, held, now_us: executor.count_statuses(query, up_to, held, now_us)
        )

    async def overview(self, period: PeriodName, first: str) -> Overview:
        """Return the open problems and the workflows' activity. Raises like `count`."""
        return await self._answer(
            lambda executor, held, now_us: executor.overview(period, first, held, now_us)
        )

    async def open_code(self) -> list[tuple[int, str, str]]:
        """Return each combination of shard, workflow and version among the open runs."""
        return await self._answer(lambda executor, held, now_us: executor.open_code())

    async def workloads(
        self, unserved: list[str]
    ) -> tuple[list[tuple[str, int, int]], list[tuple[str, str, int]]]:
        """Return `SearchExecutor.workloads` and `SearchExecutor.queue_slots`."""
        return await self._answer(
            lambda executor, held, now_us: (
                executor.workloads(now_us, unserved),
                executor.queue_slots(),
            )
        )

    async def last_expiry_us(self, closed_until_us: int) -> int:
        """Return the last expiry of the runs that had closed by a group time, or 0."""
        return await self._answer(
            lambda executor, held, now_us: executor.last_expiry_us(closed_until_us)
        )

    async def _answer[T](self, query: Callable[[SearchExecutor, HoldReasons, int], T]) -> T:
        if self._query_count >= SEARCHES_MAX:
            raise Overloaded(f"{SEARCHES_MAX} queries for runs are under way; try again later")
        self._query_count += 1
        try:
            await self._wait_until_applied(self._core.log.committed_op)
            async with self._lock:
                self._stored.index.check_trusted()
                core = self._core
                held, now_us = core.table.hold_reasons(), core.log.now_us()
                executor = self._executor = self._executor or self._connect()
                executor.code, executor.corrections = self.code, core.corrections

                def work() -> T:
                    with self._in_use:
                        return query(executor, held, now_us)

                return await run_in_background(
                    work,
                    "fusee-finder",
                    self._start_short_job,
                    self._wake,
                    interrupt=executor.interrupt,
                )
        finally:
            self._query_count -= 1

    def _connect(self) -> SearchExecutor:
        stored = self._stored
        try:
            connection = stored.place.connect()
        except (sqlite3.Error, OSError) as error:
            raise unreadable(error) from error
        return SearchExecutor(connection, on_damage=stored.on_damage)

    async def catch_up(self) -> None:
        """Wait until the store has all that is committed."""
        await self._wait_until_applied(self._core.log.committed_op)

    async def _wait_until_applied(self, op: int) -> None:
        """Wait until the store has a batch, so that a list holds what was acknowledged before."""
        done: asyncio.Future[None] = asyncio.get_running_loop().create_future()

        def then(error: BaseException | None) -> None:
            if done.done():
                return
            if error is None:
                done.set_result(None)
            else:
                done.set_exception(error)

        self._feed()
        self._store.when_applied(op, then)
        await done

    def interrupt(self) -> None:
        """Interrupt the running query, because the store is about to be closed."""
        if self._executor is not None:
            self._executor.interrupt()

    def close(self) -> None:
        """Close the connection. Close the store first: in memory, it uses the same connection."""
        if self._executor is None:
            return
        # Python's sqlite3 must not close a connection that another thread uses.
        for _ in range(BREAKS_MAX):
            if self._in_use.acquire(timeout=END_S_MAX / BREAKS_MAX):
                try:
                    self._executor.close()
                finally:
                    self._in_use.release()
                return
            self._executor.interrupt()
