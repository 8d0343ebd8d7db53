"""Ask an engine for its runs, workers and backup, and add its problems to the view of its group.

Only the commands and pages that report the state ask. A drain, a failover or a restart does not,
because those are how an operator deploys a fix (AD-10).
"""

import asyncio
from collections import Counter
from collections.abc import Awaitable, Callable
from typing import NamedTuple

from msgspec.structs import replace

from fusee.admin.health.checks import LOOP_SILENT_MS_MAX
from fusee.admin.messages import (
    Answer,
    AskCount,
    AskInfo,
    AskRuns,
    CountReply,
    OwnerInfo,
    Request,
    RunListReply,
    decode_answer,
    encode_message,
)
from fusee.admin.status.group_view import (
    BLOCKED,
    GroupView,
    Reason,
    ReplicaRole,
    ReplicaView,
    RunCounts,
    State,
)
from fusee.admin.status.poll import MEMBER_S, NoAnswer, ask
from fusee.admin.status.problems import BACKUP_FAILING_S, EngineFacts, problems_of, state_of
from fusee.admin.status.replies import PollFailure
from fusee.admin.status.schedules import Find, failing_schedules
from fusee.engine.reports.list_types import NO_CODE, ListRequest, RunCount, RunPage
from fusee.record.schedules import SCHEDULE_WORKFLOW
from fusee.wire.admin_messages import RunsAnswer, RunsRequest
from fusee.wire.frame import BadFrame
lazy from fusee.io.net.tls import Tls

type Count = Callable[[str], Awaitable[RunCount | None]]
"""Counts the runs that match a query. It returns None if the engine does not count them."""

BLOCKED_S = LOOP_SILENT_MS_MAX / 1000
"""A primary whose engine does not answer within this time is blocked, as for `/livez`."""
_HELD_SCHEDULES = f"workflow = '{SCHEDULE_WORKFLOW}' AND held IS NOT NULL GROUP BY held"


class EngineStatus(NamedTuple):
    """The status of a standalone engine or server."""

    info: OwnerInfo
    runs: RunCounts | None
    reasons: tuple[Reason, ...]
    state: State


async def standalone_status(info: OwnerInfo, count: Count, find: Find) -> EngineStatus:
    """Count the runs of an engine that belongs to no group, and return its status."""
    runs = None if info.is_disk_hung else await _count_runs(count)  # It would wait for the disk.
    facts = replace(
        _facts_of(info, runs),
        is_storage_full=info.is_storage_full,
        is_disk_hung=info.is_disk_hung,
        certificates=info.certificates,
        failing_schedules=() if info.is_disk_hung else await failing_schedules(find),
    )
    reasons = problems_of(facts)
    return EngineStatus(info, runs, reasons, state_of(reasons, info.workers))


async def with_engine_status(
    view: GroupView, tls: Tls | None, timeout_s: float = MEMBER_S
) -> GroupView:
    """Return the view with the primary's runs, workers and problems; unchanged without one."""
    if view.primary is None:
        return view

    async def count(query: str) -> RunCount | None:
        return count_of(await ask_primary(view, AskCount(query), tls, timeout_s))

    async def find(request: ListRequest) -> RunPage | None:
        return page_of(await ask_primary(view, AskRuns(request), tls, timeout_s))

    primary = view.replicas[view.primary.slot]
    # A slow connection must not count as a blocked engine.
    blocked_s = BLOCKED_S + (primary.rtt_us or 0) // 1_000_000
    info, is_blocked = await _ask_info(primary, tls, max(timeout_s, blocked_s))
    runs = None if info is None else await _count_runs(count)
    facts = EngineFacts(is_blocked=is_blocked) if info is None else _facts_of(info, runs)
    if runs is not None:
        facts = replace(facts, failing_schedules=await failing_schedules(find))
    reasons = problems_of(facts)
    stores = {primary.slot: None if info is None else info.store}
    if info is not None:
        reasons += _problems_on(view.primary.replica, EngineFacts(certificates=info.certificates))
        backups = [one for one in view.replicas if one.role is ReplicaRole.BACKUP]
        answers = await asyncio.gather(*(_ask_info(one, tls, timeout_s) for one in backups))
        for backup, (its_info, _) in zip(backups, answers, strict=True):
            if its_info is not None:
                reasons += _backup_problems(backup.name, its_info, info)
                stores[backup.slot] = its_info.store
    workers = None if info is None else info.workers
    keeps_state = view.state is State.UNAVAILABLE or not reasons
    return replace(
        view,
        replicas=tuple(replace(one, store=stores.get(one.slot)) for one in view.replicas),
        runs=runs,
        workers=workers,
        pools={} if info is None else info.pools,
        state=view.state if keeps_state else state_of(reasons, workers),
        reasons=(*view.reasons, *reasons),
    )


async def ask_primary(
    view: GroupView, request: Request, tls: Tls | None, timeout_s: float = MEMBER_S
) -> Answer | None:
    """Return the answer of the primary's engine; None without a primary or a timely answer."""
    if view.primary is None:
        return None
    try:
        return await ask_engine(view.replicas[view.primary.slot], request, tls, timeout_s)
    except NoAnswer:
        return None


def count_of(answer: Answer | None) -> RunCount | None:
    """Read the answer to `AskCount`. An older release, or an engine that is closing, has none."""
    return answer.count if isinstance(answer, CountReply) else None


def page_of(answer: Answer | None) -> RunPage | None:
    """Read the answer to `AskRuns` in the same way."""
    return RunPage(answer.rows, answer.cursor) if isinstance(answer, RunListReply) else None


async def ask_engine(
    replica: ReplicaView, request: Request, tls: Tls | None, timeout_s: float
) -> Answer | None:
    """Return the answer of a replica's engine, or None if it is refused. Raises `NoAnswer`."""
    reply = await ask(replica.address, RunsRequest(encode_message(request)), tls, timeout_s)
    try:
        return decode_answer(reply.body) if isinstance(reply, RunsAnswer) else None
    except BadFrame:
        return None


async def _ask_info(
    replica: ReplicaView, tls: Tls | None, timeout_s: float
) -> tuple[OwnerInfo | None, bool]:
    """Return what a replica's engine says about itself, or None, and whether it is blocked."""
    if BLOCKED in replica.flags:
        return None, True  # A request would stay in its loop's queue for as long as that lasts.
    try:
        answer = await ask_engine(replica, AskInfo(), tls, timeout_s)
    except NoAnswer as error:
        return None, error.was_sent and error.trouble is PollFailure.NO_ANSWER
    # With another answer it is closing, or runs an older release.
    return answer if isinstance(answer, OwnerInfo) else None, False


def _backup_problems(name: str, info: OwnerInfo, primary: OwnerInfo) -> tuple[Reason, ...]:
    """Report a replica's certificates, and an archive that only the primary can continue."""
    facts = EngineFacts(certificates=info.certificates)
    if primary.backup_failing_s < BACKUP_FAILING_S:
        facts = replace(
            facts, backup_failing_s=info.backup_failing_s, backup_error=info.backup_error
        )
    return _problems_on(name, facts)


def _problems_on(name: str, facts: EngineFacts) -> tuple[Reason, ...]:
    return tuple(
        replace(one, text=f"{one.text} on {name}", replica=name) for one in problems_of(facts)
    )


async def _count_runs(count: Count) -> RunCounts | None:
    found = await count("status = 'running' GROUP BY held")
    if found is None:
        return None
    held = Counter({reason: number for reason, number in found.groups.items() if reason})
    # That count leaves out schedules, but one that is held starts nothing.
    if (schedules := await count(_HELD_SCHEDULES)) is not None:
        held.update({reason: number for reason, number in schedules.groups.items() if reason})
    lacking = await count(f"held = '{NO_CODE}' GROUP BY workflow") if NO_CODE in held else None
    workflows = sorted(name for name in lacking.groups if name) if lacking is not None else ()
    return RunCounts(found.total, dict(sorted(held.items())), tuple(workflows))


def _facts_of(info: OwnerInfo, runs: RunCounts | None) -> EngineFacts:
    return EngineFacts(
        is_paused=info.is_paused,
        time_ahead_us=info.time_ahead_us,
        ignored_jump_us=info.ignored_jump_us,
        stall_suspects=info.stall_suspects,
        deadlocks=info.deadlocks,
        has_left_calls=info.has_left_calls,
        # Without a count, the held runs in the engine's memory are still known.
        held_runs=info.held_runs if runs is None else sum(runs.held.values()),
        held_reasons=() if runs is None else tuple(runs.held),
        without_code=() if runs is None else runs.without_code,
        workers=info.workers,
        pools=info.pools,
        backup_failing_s=info.backup_failing_s,
        backup_error=info.backup_error,
        backup_loss_age_s=info.backup_loss_age_s,
    )
