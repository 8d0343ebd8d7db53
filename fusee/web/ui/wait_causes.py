"""Why an open run cannot go on, where the cause lies outside the run: workers, pools and code."""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from fusee.admin.status.pools import cause_of
from fusee.api.requests import ListFleetsRequest
from fusee.base.declined import HANDED_BACK
from fusee.base.errors import FuseeError
from fusee.engine.reports.list_types import NO_CODE
from fusee.record.schedules import SCHEDULE_WORKFLOW
from fusee.web.ui.status_problems import primary_info
lazy from fusee.admin.messages import OwnerInfo
lazy from fusee.base.fleets import FleetInfo
lazy from fusee.base.measurements import PoolUsage
lazy from fusee.engine.reports.describe import PendingOperation, RunInfo
lazy from fusee.web.target import WebTarget

POOL_CAUSES_MAX = 5


class WaitCause(NamedTuple):
    """One cause, as the page of a run shows it."""

    heading: str
    text: str
    tone: str = "warn"


async def wait_causes(target: WebTarget, run: RunInfo) -> list[WaitCause]:
    """Return the causes that this process can find out."""
    pooled = [one for one in run.pending if one.waits_for_pool and not one.waits_for_limits]
    # A run whose code is in memory has a worker and its code.
    if run.closed_at is not None or (run.code is not None and not pooled):
        return []
    info: OwnerInfo | None = None
    fleets: Sequence[FleetInfo] = ()
    try:
        if target.server_url() is None:
            info = await primary_info(target)
        elif not pooled:
            fleets = await target.call(ListFleetsRequest())
    except FuseeError:
        pass  # The run itself must still be shown.
    if info is not None and info.workers is not None:
        fleets = info.workers.fleets
    if pooled:
        pools = {} if info is None else info.pools
        causes = (_pool_cause(one, pools.get(one.pool or "")) for one in pooled)
        return [*dict.fromkeys(causes)][:POOL_CAUSES_MAX]
    return [*_worker_causes(run, info, fleets)]


def _worker_causes(
    run: RunInfo, info: OwnerInfo | None, fleets: Sequence[FleetInfo]
) -> Iterator[WaitCause]:
    is_schedule, code = run.workflow == SCHEDULE_WORKFLOW, f"{run.workflow}@{run.version}"
    homes = (f for f in fleets if (f.has_schedules if is_schedule else run.workflow in f.workflows))
    lacks_code = info is not None and not is_schedule and code not in info.workflows
    if (home := next(homes, None)) is not None and not home.workers:
        text = "The run can go on only when a worker of this fleet has started."
        yield WaitCause(f"Fleet {home.name} has no worker", text)
    elif info is not None and info.workers is not None and not info.workers.workers:
        yield WaitCause("No worker is connected", "The run can go on only when one has started.")
    elif run.held == NO_CODE or (lacks_code and not run.held):
        text = "The run can go on only when a process with this version has started."
        yield WaitCause(f"The code of {code} is missing", text)


def _pool_cause(step: PendingOperation, pool: PoolUsage | None) -> WaitCause:
    heading = f"Step {step.name} waits in pool {step.pool}"
    if pool is not None and not pool.processes:
        return WaitCause(heading, "No process serves this pool. Start one that has the step.")
    if (step.last_error or "").startswith(HANDED_BACK):
        return WaitCause(heading, f"It needs another process, because {step.last_error}")
    if pool is None:
        return WaitCause(heading, "No process has taken it yet.", "wait")
    if not pool.stuck:
        return WaitCause(heading, "It waits for a free slot of the pool's processes.", "wait")
    # The pool knows a step by the name of its function, and the call may have given it another.
    is_stuck = step.name in pool.stuck_steps or pool.stuck == pool.waiting
    subject = "The pool cannot run it" if is_stuck else "The pool cannot run some of its steps"
    return WaitCause(heading, f"{subject}: {cause_of(pool)}.")
