"""The pages of schedules, queues, limits and of the cluster."""

import asyncio
import uuid
from datetime import timedelta

from fusee.admin.status.fleets import notes_on
from fusee.admin.status.poll import NoAnswer, ask
from fusee.admin.status.pools import cause_of
from fusee.admin.status.problems import remedy_of
from fusee.admin.status.view_history import changes_of
from fusee.api.requests import ListLimitsRequest, ListQueuesRequest
from fusee.base.errors import EngineError, KeyMissing, ScheduleNotFound
from fusee.client.schedules import ScheduleClient
from fusee.web.ui.formats import duration, equals, link
from fusee.web.ui.page import Page, PageCall
from fusee.web.ui.status_problems import engine_status, group_status
from fusee.wire.admin_messages import GetViewHistory, ViewBegun, ViewHistoryReply
lazy from fusee.admin.status.group_view import ReplicaView
lazy from fusee.engine.reports.list_types import QueueInfo
lazy from fusee.io.net.tls import Tls

_TEXTS = {"remedy_of": remedy_of, "notes_on": notes_on, "cause_of": cause_of}
"""The functions that the cluster's page calls."""


def _schedules(call: PageCall) -> ScheduleClient:
    return ScheduleClient(call.target, lambda: uuid.uuid4().hex)


async def schedules_page(call: PageCall) -> Page:
    """Return the list of schedules."""
    return Page("schedules.html", {"rows": await _schedules(call).rows()})


async def schedule_page(call: PageCall) -> Page:
    """Return one schedule. If its description cannot be read, return what the list knows."""
    name, client = call.parameters.get("name", ""), _schedules(call)
    try:
        info = await client.describe(name)
    except (KeyMissing, EngineError) as error:
        row = next((row for row in await client.rows() if row.name == name), None)
        if row is None:
            raise ScheduleNotFound(f"there is no schedule {name!r}") from None
        values = {"row": row, "info": None, "problem": str(error)}
    else:
        values = {"row": info, "info": info, "problem": None}
    return Page("schedule.html", {**values, "waits": await client.why_runs_wait(name)})


async def queues_page(call: PageCall) -> Page:
    """Return the list of queues."""
    queues = await call.target.call(ListQueuesRequest())
    return Page(
        "queues.html", {"queues": queues, "bounds_text": _bounds_text, "runs_link": _runs_link}
    )


def _bounds_text(queue: QueueInfo) -> str:
    per = duration(timedelta(seconds=queue.per_s or 0))
    texts = (
        queue.concurrency and f"{queue.concurrency:,} at a time",
        queue.concurrency_per_key and f"{queue.concurrency_per_key:,} for each key",
        queue.rate and f"{queue.rate:,} per {per}, burst {queue.burst:,}",
        queue.max_waiting and f"at most {queue.max_waiting:,} waiting",
    )
    return "; ".join(text for text in texts if text) or "None"


def _runs_link(queue: QueueInfo, are_waiting: bool) -> str:
    state = f"run.state {'=' if are_waiting else '!='} 'queued'"
    return link("", query=f"status = 'running' AND {equals('run.queue', queue.name)} AND {state}")


async def limits_page(call: PageCall) -> Page:
    """Return the list of limits."""
    return Page("limits.html", {"limits": await call.target.call(ListLimitsRequest())})


async def cluster_page(call: PageCall) -> Page:
    """Return the state and the history of a group, and the workers of a server."""
    group = call.target.group()
    if group is None:
        return await _standalone_page(call)
    view = await group_status(group)
    members = [one for one in view.replicas if one.is_reachable and view.is_initialised]
    histories = await asyncio.gather(*(_history_of(one, group.tls) for one in members))
    changes = changes_of({one.slot: views for one, views in zip(members, histories, strict=True)})
    names = {one.slot: one.name for one in view.replicas}
    values = {"view": view, "report": view.workers, "changes": changes, "names": names}
    return Page("cluster.html", values | _TEXTS)


async def _standalone_page(call: PageCall) -> Page:
    url, status = call.target.server_url(), await engine_status(call.target)
    report = None if status is None else status.info.workers
    values = {"view": None, "server_url": url, "report": report, "status": status}
    return Page("cluster.html", values | _TEXTS)


async def _history_of(replica: ReplicaView, tls: Tls | None) -> tuple[ViewBegun, ...]:
    try:
        answer = await ask(replica.address, GetViewHistory(), tls)
    except NoAnswer:
        return ()  # The other replicas know the same views.
    return answer.views if isinstance(answer, ViewHistoryReply) else ()
