"""What the status says about steps that no process of their pool can run (RP-21)."""

from collections.abc import Iterator, Mapping

from fusee.admin.status.fleets import NAMES_SHOWN, WAITING_MS_MAX
from fusee.admin.status.group_view import Reason, ReasonCode
lazy from fusee.base.measurements import PoolUsage


def pool_problems(pools: Mapping[str, PoolUsage]) -> Iterator[Reason]:
    """Yield a problem for each pool whose steps have waited too long for a process."""
    for name, pool in sorted(pools.items()):
        if pool.stuck_s * 1000 >= WAITING_MS_MAX:
            subject = "1 step waits" if pool.stuck == 1 else f"{pool.stuck:,} steps wait"
            text = f"{subject} in pool {name}: {cause_of(pool)}"
            yield Reason(ReasonCode.STEPS_WITHOUT_PROCESS, text)


def cause_of(pool: PoolUsage) -> str:
    """Say why no process takes some steps of a pool."""
    if not pool.processes:
        return "no process serves it"
    steps = ", ".join(pool.stuck_steps[:NAMES_SHOWN])
    return f"its processes lack the code of {steps}, or cannot read the input"
