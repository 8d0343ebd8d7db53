"""The `asyncio.gather` of Python 3.12, for runs on 3.11.

For futures that are already done, 3.11 schedules a callback, while 3.12 reads their outcomes at
once. On 3.11 the caller would therefore resume one callback later, its next operation could get a
different position, and the run could not be replayed on 3.12.
"""

from __future__ import annotations

import asyncio
import asyncio.tasks
import sys
from typing import Any

from fusee.loop.backports import replace_function


def install_gather() -> None:
    """Make `asyncio.gather` behave as on Python 3.12 within runs. Later calls do nothing."""
    if sys.version_info < (3, 12):
        replace_function("gather", _entry, _gather)


def _entry(*futs: Any, return_exceptions: bool = False) -> Any:
    # Runs with the globals of asyncio.tasks.
    return _fusee_gather()(*futs, return_exceptions=return_exceptions)  # type: ignore[name-defined]  # noqa: F821


def _gather(*awaitables: Any, return_exceptions: bool) -> Any:
    loop = asyncio.get_running_loop()
    futures: dict[Any, Any] = {}
    for awaitable in awaitables:
        if awaitable not in futures:
            future: Any = asyncio.ensure_future(awaitable, loop=loop)
            if future is not awaitable:
                future._log_destroy_pending = False
            futures[awaitable] = future
    children = [futures[awaitable] for awaitable in awaitables]
    if not children:
        empty: asyncio.Future[list[Any]] = loop.create_future()
        empty.set_result([])
        return empty
    # Look the class up on each call, because `install_ordered_set` replaces it.
    outer: Any = getattr(asyncio.tasks, "_GatheringFuture")(children, loop=loop)  # noqa: B009
    left = len(futures)

    def on_done(future: Any) -> None:
        nonlocal left
        left -= 1
        if outer.done():
            if not future.cancelled():
                future.exception()  # Mark the exception as retrieved.
        elif not return_exceptions and (error := _error_of(future)) is not None:
            outer.set_exception(error)
        elif left == 0 and outer._cancel_requested:
            # `outer.cancel()` cancelled every child, and all of them have now ended.
            outer.set_exception(future._make_cancelled_error())
        elif left == 0:
            outer.set_result([_outcome_of(child) for child in children])

    for future in futures.values():
        if not future.done():
            future.add_done_callback(on_done)
    for future in [future for future in futures.values() if future.done()]:
        on_done(future)
    return outer


def _error_of(future: Any) -> BaseException | None:
    if future.cancelled():
        error: BaseException = future._make_cancelled_error()
        return error
    raised: BaseException | None = future.exception()
    return raised


def _outcome_of(future: Any) -> Any:
    if future.cancelled():
        message = future._cancel_message
        return asyncio.CancelledError("" if message is None else message)
    error = _error_of(future)
    return future.result() if error is None else error
