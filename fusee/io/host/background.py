"""Run blocking work in background threads, so that it does not stall an event loop."""

from __future__ import annotations

import asyncio
import functools
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, TypeVar

if TYPE_CHECKING:
    from fusee.io.host.environment import BackgroundJob

T = TypeVar("T")
END_S_MAX = 5.0
"""How long a cancelled wait blocks for the work to end. Work on a hung disk never ends."""
BREAKS_MAX = 100


class StillWorking(Exception):
    """The wait was cancelled, but the work could not be interrupted and is still running."""


async def run_in_background(
    work: Callable[[], T],
    name: str,
    run_aside: Callable[[Callable[[], None], str], BackgroundJob],
    wake: Callable[[Callable[[], None]], object],
    *,
    break_off: Callable[[], object] | None = None,
) -> T:
    """Run `work` in a background job. Return its result, or raise its exception.

    On cancellation, this calls `break_off` to interrupt the work and blocks until the work ends, so
    that the caller can release its resources. Raises `StillWorking` if it does not end in time.
    """
    done: asyncio.Future[T] = asyncio.get_running_loop().create_future()
    ended: list[bool] = []

    def report(settle: Callable[[Any], None], outcome: Any) -> None:
        if not done.done():
            settle(outcome)

    def run() -> None:
        settle: Callable[[Any], None] = done.set_result
        try:
            outcome: Any = work()
        except BaseException as error:
            settle, outcome = done.set_exception, error
        ended.append(True)
        wake(functools.partial(report, settle, outcome))

    aside = run_aside(run, name)
    try:
        return await done
    except asyncio.CancelledError as cancelled:
        # Interrupt repeatedly: SQLite ignores an interrupt that arrives between two statements.
        for _ in range(BREAKS_MAX):
            if break_off is not None:
                break_off()
            aside.join(END_S_MAX / BREAKS_MAX)
            if ended:
                break
        if not ended:
            raise StillWorking(name) from cancelled
        raise
