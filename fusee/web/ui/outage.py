"""Tell the user at once why a page cannot be answered.

A request waits 30 s for a primary, which suits a program but not a person. If a page takes long
and a trivial request gets no answer either, the UI looks for the cause, and shows that instead.
"""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from http import HTTPStatus
from typing import Any, NamedTuple

from fusee.admin.status.evaluate import evaluate_group
from fusee.admin.status.group_view import State
from fusee.admin.status.poll import BRIEF_S, poll_group
from fusee.admin.status.problems import remedy_of
from fusee.admin.status.replies import group_of
from fusee.api.requests import NewestRequest
from fusee.web.ui.page import Page, PageCall
lazy from fusee.web.target import WebTarget

WAIT_S = 0.2
"""How long the page may take, and then the trivial request, before the UI looks for a cause."""
POLL_EVERY_S = 1.0
_SERVER_REMEDY = "Check the server, or the quorum of its group, with `fusee cluster status`."


class Outage(NamedTuple):
    """Why no request is answered, and each problem with its remedy."""

    summary: str
    problems: list[tuple[str, str]]


async def page_or_outage(
    page_of: Callable[[PageCall], Awaitable[Page]], polls: asyncio.Semaphore, call: PageCall
) -> Page:
    """Return a page, or the reason why it would not come. `polls` bounds the polls of a group."""
    page = await result_or_outage(page_of(call), call.target, polls)
    if isinstance(page, Outage):
        return Page("outage.html", {"outage": page}, HTTPStatus.SERVICE_UNAVAILABLE)
    return page


async def result_or_outage[T](
    work: Awaitable[T], target: WebTarget, polls: asyncio.Semaphore
) -> T | Outage:
    """Return the result of some work, or cancel the work and return why it would not end."""
    task = asyncio.ensure_future(work)
    try:
        await asyncio.wait([task], timeout=WAIT_S)
        outage = None if task.done() else await _watch(target, task, polls)
        return await task if outage is None else outage
    finally:
        task.cancel()


async def _watch(
    target: WebTarget, page: asyncio.Future[Any], polls: asyncio.Semaphore
) -> Outage | None:
    """Return an outage, or None as soon as any request has ended.

    A poll alone proves no outage: a firewall may let this process reach only one replica.
    """
    if target.group() is None and target.server_url() is None:
        return None
    probe = asyncio.create_task(_probe(target))
    requests: list[asyncio.Future[Any]] = [page, probe]
    outage, wait_s = None, WAIT_S
    try:
        while True:
            done, _ = await asyncio.wait(
                requests, timeout=wait_s, return_when=asyncio.FIRST_COMPLETED
            )
            if done or outage is not None:
                return None if done else outage
            async with polls:
                outage = await _find_outage(target)
            wait_s = POLL_EVERY_S if outage is None else 0
    finally:
        probe.cancel()


async def _probe(target: WebTarget) -> None:
    """Send a request that needs a quorum, and does not wait behind searches."""
    with suppress(Exception):  # It only matters that it ends. The page reports its own errors.
        await target.call(NewestRequest("fusee:probe"))


async def _find_outage(target: WebTarget) -> Outage | None:
    group = target.group()
    if group is None:
        trouble = target.server_trouble()
        return Outage("No server answers", [(trouble, _SERVER_REMEDY)]) if trouble else None
    asked = await poll_group(group.seeds, group.tls, BRIEF_S)
    view = evaluate_group(asked, (), group.group_id or group_of(asked, group.seeds))
    if view is None or view.primary is not None or view.state is not State.UNAVAILABLE:
        return None
    summary = f"The group has no {'quorum' if view.answering < view.quorum else 'primary'}"
    return Outage(summary, [(reason.text, remedy_of(reason)) for reason in view.reasons])
