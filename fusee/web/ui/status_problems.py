"""The problems of `fusee cluster status`, for the pages that show them (AD-12)."""

import asyncio
from collections.abc import Awaitable, Callable
from typing import NamedTuple

from msgspec.structs import astuple

from fusee.admin.messages import AskInfo, OwnerInfo
from fusee.admin.status.engine_status import (
    EngineStatus,
    ask_primary,
    standalone_status,
    with_engine_status,
)
from fusee.admin.status.evaluate import evaluate_group
from fusee.admin.status.group_view import GroupView, State
from fusee.admin.status.poll import poll_group
from fusee.admin.status.problems import remedy_of
from fusee.admin.status.replies import NoReply, group_of
from fusee.api.requests import CountRunsRequest, ListRunsRequest
from fusee.base.errors import EngineError, FuseeError
lazy from fusee.engine.reports.list_types import ListRequest, RunCount, RunPage
lazy from fusee.web.target import GroupAddress, WebTarget
lazy from fusee.web.ui.page import Page, PageCall

LIST_PRIMARY_S, LIST_BACKUP_S = 2.0, 0.2
"""How long the list of runs waits for a replica. The primary says which silent backups are dead."""


class ProblemLine(NamedTuple):
    """One problem, as a page shows it."""

    state: State
    code: str
    text: str
    remedy: str


async def with_problem_lines(
    lines_of: Callable[[WebTarget], Awaitable[list[ProblemLine]]],
    page_of: Callable[[PageCall], Awaitable[Page]],
    polls: asyncio.Semaphore,
    call: PageCall,
) -> Page:
    """Return a page with the values for `status_problems.html`. `polls` bounds the polls."""

    async def lines() -> list[ProblemLine]:
        async with polls:
            return await lines_of(call.target)

    asking = asyncio.create_task(lines())
    try:
        page = await page_of(call)
        page.values["problem_lines"] = await asking
    finally:
        asking.cancel()
    return page


async def problem_lines(target: WebTarget) -> list[ProblemLine]:
    """Return a line for each problem. A worker, or a directory that is not open, has none."""
    group = target.group()
    try:
        status = await (engine_status(target) if group is None else group_status(group))
    except FuseeError as error:
        first, _, rest = str(error).partition("\n")
        return [ProblemLine(State.UNAVAILABLE, "", first, rest)]
    if status is None:
        return []
    return [ProblemLine(status.state, one.code, one.text, remedy_of(one)) for one in status.reasons]


async def replica_problem_lines(target: WebTarget) -> list[ProblemLine]:
    """Return a line for each problem of a replica. It asks no engine, so it counts no runs."""
    if (group := target.group()) is None:
        return []
    asked = await poll_group(
        group.seeds, group.tls, LIST_PRIMARY_S, needs_backups=False, brief_s=LIST_BACKUP_S
    )
    view = evaluate_group(asked, (), group.group_id or group_of(asked, group.seeds))
    if view is None or view.primary is None:
        return []  # So short a poll proves nothing. A real outage has its own page.
    only_slow = {one.name for one in view.replicas if one.is_seen_by_peers}
    reasons = [one for one in view.reasons if one.replica not in only_slow]
    return [ProblemLine(view.state, one.code, one.text, remedy_of(one)) for one in reasons]


async def primary_info(target: WebTarget) -> OwnerInfo | None:
    """Return what the engine or server that leads says about itself. It waits for no backup."""
    if (group := target.group()) is None:
        return await target.info()
    asked = await poll_group(group.seeds, group.tls, LIST_PRIMARY_S, needs_backups=False, brief_s=0)
    view = evaluate_group(asked, (), group.group_id or group_of(asked, group.seeds))
    answer = None if view is None else await ask_primary(view, AskInfo(), group.tls, LIST_PRIMARY_S)
    return answer if isinstance(answer, OwnerInfo) else None


async def group_status(group: GroupAddress) -> GroupView:
    """Poll a group. Raises `EngineError` if no replica answers."""
    asked = await poll_group(group.seeds, group.tls)
    view = evaluate_group(asked, (), group.group_id or group_of(asked, group.seeds))
    if view is None:
        lines = "".join(f"\n{one.text}" for one in asked if isinstance(one, NoReply))
        raise EngineError(f"no replica answers{lines}")
    return await with_engine_status(view, group.tls)


async def engine_status(target: WebTarget) -> EngineStatus | None:
    """Ask a standalone engine or server. Return None for a worker, or if no engine is open."""

    async def count(query: str) -> RunCount | None:
        try:
            return await target.call(CountRunsRequest(query))
        except FuseeError:
            return None  # The other problems, such as a full disk, must still be shown.

    async def find(request: ListRequest) -> RunPage | None:
        try:
            return await target.call(ListRunsRequest(*astuple(request)))
        except FuseeError:
            return None

    info = await target.info() if target.server_url() is None else None
    return None if info is None else await standalone_status(info, count, find)
