"""Add a server's workers to the view of its group, for `fusee cluster status`.

As with held runs, no other command asks for them: missing workers must not stop a drain or a
failover (AD-10).
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from msgspec.structs import replace

from fusee.admin.messages import AskInfo, OwnerInfo
from fusee.admin.status.group_view import Reason, ReasonCode, State
from fusee.admin.status.run_counts import ask_primary

if TYPE_CHECKING:
    from fusee.admin.status.group_view import GroupView
    from fusee.base.worker_report import WorkerReport
    from fusee.io.net.tls import Tls


async def with_workers(view: GroupView, tls: Tls | None) -> GroupView:
    """Return the view with its workers. It is unchanged unless a server answers as the primary."""
    info = await ask_primary(view, AskInfo(), tls)
    if not isinstance(info, OwnerInfo) or info.workers is None:
        return view
    reasons = worker_reasons(info.workers)
    state = State.DEGRADED if reasons else view.state
    return replace(view, workers=info.workers, state=state, reasons=(*view.reasons, *reasons))


def worker_reasons(report: WorkerReport) -> tuple[Reason, ...]:
    """Return why some runs have no worker. Shards that merely move are no reason."""
    if not report.workers:
        return (Reason(ReasonCode.NO_WORKERS, "no worker"),)
    if count := report.shards["reserved"]:
        subject = "1 shard waits" if count == 1 else f"{count} shards wait"
        return (Reason(ReasonCode.SHARDS_RESERVED, f"{subject} for a lost worker"),)
    return ()
