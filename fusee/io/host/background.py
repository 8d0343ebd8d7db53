"""Waiting for what blocks without blocking the application's loop."""

from __future__ import annotations

import asyncio
import functools
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, TypeVar

if TYPE_CHECKING:
    from fusee.io.host.environment import BackgroundJob

T = TypeVar("T")
END_S_MAX = 5.0
"""How long a cancelled wait stays for the work to end. A disk that hangs ends nothing."""
BREAKS_MAX = 100


class StillWorking(Exception):
    """The wait was cancelled and the work, which cannot be, has not ended."""


async def run_in_background(
    work: Callable[[], T],
    name: str,
    run_aside: Callable[[Callable[[], None], str], BackgroundJob],
    wake: Callable[[Callable[[], None]], object],
    *,
    break_off: Callable[[], object] | None = None,
) -> T:
    """Do work beside the loop; return or raise what it does.

    When this is cancelled, the work has ended all the same before it returns, so that what it
    used can be released; `break_off` makes it end early. Raises `StillWorking` from the
    cancellation where it does not end.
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
        # Again and again: an interrupt between two statements of SQLite ends neither of them.
        for _ in range(BREAKS_MAX):
            if break_off is not None:
                break_off()
            aside.join(END_S_MAX / BREAKS_MAX)
            if ended:
                break
        if not ended:
            raise StillWorking(name) from cancelled
        raise
