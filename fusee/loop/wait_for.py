"""The `asyncio.wait_for` of Python 3.12, for runs on 3.11.

The version in 3.11 has two problems. If a cancellation and the result arrive together, it returns
the result and loses the cancellation (python/cpython#86296). That can happen within one turn,
because a task that the outcome wakes may cancel the waiting task. It also runs the coroutine in a
second task, which starts later than the inline call of 3.12. The operations of two concurrent
`wait_for` calls would interleave differently, and the run could not be replayed on 3.12.
"""

from __future__ import annotations

import asyncio
import asyncio.tasks
import sys
from typing import Any

from fusee.loop.backports import replace_function


def install_wait_for() -> None:
    """Make `asyncio.wait_for` behave as on Python 3.12 within runs. Later calls do nothing."""
    if sys.version_info < (3, 12):
        replace_function("wait_for", _entry, _wait_for)


async def _entry(fut: Any, timeout: float | None) -> Any:
    # Runs with the globals of asyncio.tasks.
    return await _fusee_wait_for()(fut, timeout)  # type: ignore[name-defined]  # noqa: F821


async def _wait_for(fut: Any, timeout: float | None) -> Any:
    if timeout is not None and timeout <= 0:
        # If the timeout has already expired, the coroutine does not start.
        fut = asyncio.ensure_future(fut)
        if fut.done():
            return fut.result()
        await _cancel_and_wait(fut, loop=asyncio.get_running_loop())
        try:
            return fut.result()
        except asyncio.CancelledError as error:
            raise TimeoutError from error
    async with asyncio.timeout(timeout):
        return await fut


_cancel_and_wait: Any = getattr(asyncio.tasks, "_cancel_and_wait")  # noqa: B009
