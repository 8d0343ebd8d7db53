"""Wake many waiting calls in batches, so that the application's loop stays responsive.

After a failover each call retries, which takes about 15 µs. Thousands at once would block
everything else in the process.
"""

from collections import deque
from collections.abc import Callable, Iterable
from typing import Any
lazy import asyncio

WOKEN_MAX = 100
"""How many futures are completed in one iteration of the loop."""


def fail_in_batches(
    loop: asyncio.AbstractEventLoop,
    waiters: Iterable[asyncio.Future[Any]],
    make_error: Callable[[], BaseException],
) -> None:
    """Fail the futures that are not done: the first ones now, the others in later iterations."""
    settle(loop, waiters, lambda waiter: waiter.set_exception(make_error()))


def settle(
    loop: asyncio.AbstractEventLoop,
    waiters: Iterable[asyncio.Future[Any]],
    end: Callable[[asyncio.Future[Any]], object],
) -> None:
    """Call `end` on each future that is not done, in batches like `fail_in_batches`."""
    left = deque(waiters)

    def settle_batch() -> None:
        for _ in range(min(len(left), WOKEN_MAX)):
            future = left.popleft()
            if not future.done():
                end(future)
        if left:
            loop.call_soon(settle_batch)

    settle_batch()
