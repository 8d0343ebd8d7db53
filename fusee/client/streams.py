"""Answer a reader of streams, on the primary or the server: at once, or at the next commit.

The engine keeps nothing for a reader between two requests, and only a callback during one (IT-8).
"""

import asyncio
from collections.abc import Iterator
from functools import partial

from msgspec.structs import replace

from fusee.base.errors import Overloaded
from fusee.base.limits import WAITING_CALLS_MAX
from fusee.client.handlers.reads import missing_run
from fusee.engine.streams.latest import find_latest
from fusee.engine.streams.read import MissingRun, find_page, is_chain, open_page
from fusee.record.encryption.turns import NO_KEYS
lazy from fusee.api.requests import ReadItemsRequest
lazy from fusee.client.local import LocalDispatcher
lazy from fusee.engine.reports.page_types import ItemPage
lazy from fusee.engine.runs.run_table import RunTable


def find_items(table: RunTable, request: ReadItemsRequest) -> ItemPage:
    """Return the stored page that answers a request now. Raises `MissingRun` or `ValueError`."""
    return next(page for page in _search(table, request) if page is not None)


def _search(table: RunTable, request: ReadItemsRequest) -> Iterator[ItemPage | None]:
    """Yield None where a long search lets other tasks run, and then the page."""
    workflow_id, ordinal, stream = request.workflow_id, request.ordinal, request.stream
    if not request.is_latest:
        wanted = workflow_id, ordinal, stream, request.after, request.last
        yield find_page(table, *wanted, before_resets=request.before_resets)
    elif stream is None:
        raise ValueError("the request for the newest item names no stream")
    else:
        yield from find_latest(table, workflow_id, ordinal, stream)


def opened(page: ItemPage, table: RunTable, request: ReadItemsRequest) -> ItemPage:
    """Return a stored page in the form that a request asks for."""
    if request.is_stored:
        return page
    codec = NO_KEYS if request.hides_data else table.codec
    return open_page(page, request.workflow_id, request.stream, codec)


async def read_items(local: LocalDispatcher, request: ReadItemsRequest) -> ItemPage:
    """Execute a `ReadItemsRequest`."""
    core, loop = local.core, asyncio.get_running_loop()
    may_wait = request.wait_ms != 0
    until_s = loop.time() + request.wait_ms / 1000 if request.wait_ms else None
    if request.is_latest:  # The log may have committed a newer item than the engine has heard of.
        await local.committed(core.log.appended)
    while True:
        local.check_usable()
        try:
            search = _search(core.table, request)
            while (page := next(search)) is None:
                await asyncio.sleep(0)
                local.check_usable()
        except MissingRun as missing:
            raise await missing_run(local, request.workflow_id, missing.ordinal) from None
        except ValueError:
            await local.confirmed()  # A later primary may have given the offset out.
            raise
        if page.groups or page.has_more or page.status or not may_wait:
            break
        if page.ordinal != request.ordinal:
            # Stay with this chain, whatever else its ID starts meanwhile.
            await local.committed(core.log.appended)
            local.check_usable()
            await local.confirmed()
            request = request.after_page(page)
        else:
            may_wait = await _wait(local, request, until_s)
    # Items are committed and never change. All else that a page says is state (G-5, CA-2).
    if not page.groups or page.status or request.is_latest or request.ordinal is None:
        await local.committed(core.log.appended)
        await local.confirmed()
    elif page.has_more:
        await asyncio.sleep(0)  # A reader of a long stream must not keep the event loop.
    if page.status and not request.is_latest:
        # A server learns of a reset or a retry only at its commit, which may just have come.
        local.check_usable()
        if is_chain(core.table, request.workflow_id, page.ordinal, page.ordinal + 1):
            page = replace(page, status=0, has_more=True)
    return opened(page, core.table, request)


async def _wait(local: LocalDispatcher, request: ReadItemsRequest, until_s: float | None) -> bool:
    """Wait for the stream's next entry or the run's end. Return False if the time is over first."""
    tail, loop = local.core.table.open_tail(), asyncio.get_running_loop()
    if tail.waiter_count >= WAITING_CALLS_MAX:
        raise Overloaded(f"{WAITING_CALLS_MAX:,} readers already wait for items; try again later")
    future: asyncio.Future[bool] = loop.create_future()
    wake = partial(local.answer, future, True)
    timer = None if until_s is None else loop.call_at(until_s, local.answer, future, False)
    tail.add_waiter(request.workflow_id, request.stream, wake)
    try:
        return await local.wait_for(future)
    finally:
        tail.remove_waiter(request.workflow_id, request.stream, wake)
        if timer is not None:
            timer.cancel()
