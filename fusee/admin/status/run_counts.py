"""Add the open and the held runs to the view of a group, for `fusee cluster status`.

No other command asks for them. Held runs must not stop a drain, a failover or a restart, because
those are how an operator deploys the code that releases them (AD-10).
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from msgspec.structs import replace

from fusee.admin.messages import AskCount, CountReply, decode_answer, encode_message
from fusee.admin.status.group_view import Reason, ReasonCode, RunCounts, State
from fusee.admin.status.poll import NoAnswer, ask
from fusee.wire.admin_messages import RunsAnswer, RunsRequest
from fusee.wire.frame import BadFrame

if TYPE_CHECKING:
    from fusee.admin.messages import Answer, Request
    from fusee.admin.status.group_view import GroupView
    from fusee.io.net.tls import Tls

COUNT_S = 3.0
"""How long the primary may take. It reads each open run, and its event loop may be blocked."""
COUNT_REQUEST = AskCount("status = 'running' GROUP BY held")


async def with_run_counts(view: GroupView, tls: Tls | None) -> GroupView:
    """Return the view with its runs, degraded if some are held.

    The view is unchanged if there is no primary, or if the primary does not count in time.
    """
    runs = run_counts_of(await ask_primary(view, COUNT_REQUEST, tls))
    reasons = held_reasons(runs)
    state = State.DEGRADED if reasons else view.state
    return replace(view, runs=runs, state=state, reasons=(*view.reasons, *reasons))


async def ask_primary(view: GroupView, request: Request, tls: Tls | None) -> Answer | None:
    """Return the answer of the primary's engine; None without a primary or a timely answer."""
    primary = None if view.primary is None else view.named(view.primary.replica)
    if primary is None:
        return None
    try:
        reply = await ask(primary.address, RunsRequest(encode_message(request)), tls, COUNT_S)
        return decode_answer(reply.body) if isinstance(reply, RunsAnswer) else None
    except (NoAnswer, BadFrame):
        return None


def run_counts_of(answer: Answer | None) -> RunCounts | None:
    """Read the answer to `COUNT_REQUEST`."""
    if not isinstance(answer, CountReply):
        return None  # An older release, or an engine that is closing.
    groups = answer.count.groups
    held = {reason: count for reason, count in groups.items() if reason is not None}
    return RunCounts(answer.count.total, dict(sorted(held.items())))


def held_reasons(runs: RunCounts | None) -> tuple[Reason, ...]:
    """Return the reason for a degraded state if runs are held."""
    if runs is None or not runs.held:
        return ()
    count = sum(runs.held.values())
    return (Reason(ReasonCode.RUNS_HELD, f"{count:,} {'run' if count == 1 else 'runs'} held"),)
