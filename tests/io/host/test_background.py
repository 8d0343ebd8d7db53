"""Background work has ended when its caller stops waiting for it."""

from __future__ import annotations

import asyncio
import sqlite3
import threading

import pytest

from fusee.io.host.background import run_in_background
from fusee.io.host.environment import start_thread_or_run_inline
from fusee.store.search.executor import SearchExecutor
from tests.support.aio import in_loop


@in_loop
async def test_work_of_several_parts_is_broken_off_in_each() -> None:
    is_wanted, parts = threading.Semaphore(0), 3
    ended: list[bool] = []

    def work() -> None:
        ended.extend(is_wanted.acquire(timeout=30) for _ in range(parts))

    wake = asyncio.get_running_loop().call_soon_threadsafe
    waiting = asyncio.ensure_future(
        run_in_background(
            work, "work", start_thread_or_run_inline, wake, interrupt=is_wanted.release
        )
    )
    await asyncio.sleep(0)
    waiting.cancel()

    with pytest.raises(asyncio.CancelledError):
        await waiting
    assert ended == [True] * parts


@in_loop
async def test_a_query_stays_cancelled_if_its_store_has_closed_meanwhile():
    executor = SearchExecutor(sqlite3.connect(":memory:"))
    wake = asyncio.get_running_loop().call_soon_threadsafe
    waiting = asyncio.ensure_future(
        run_in_background(
            list, "query", start_thread_or_run_inline, wake, interrupt=executor.interrupt
        )
    )
    await asyncio.sleep(0)
    waiting.cancel()
    executor.close()

    with pytest.raises(asyncio.CancelledError):
        await waiting
