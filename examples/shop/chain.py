"""A workflow that measures the time from one step to the next on the deployment that runs it.

It needs only Fusee, so you can copy this file into your own application.
"""

import math
import time
from itertools import pairwise
from statistics import median

from fusee import Context, NonRetryable, workflow

STEPS_MIN, STEPS_MAX = 2, 10_000


async def read_clock() -> int:
    """Return the wall clock, because a failover can move the run to another machine."""
    return time.time_ns()


@workflow
async def measure_chain(ctx: Context, steps: int = 1000) -> dict[str, int]:
    """Run empty steps in turn. Each begins only when the result of the one before is durable."""
    if not STEPS_MIN <= steps <= STEPS_MAX:
        raise NonRetryable(f"steps must be from {STEPS_MIN} to {STEPS_MAX}, not {steps}")
    times_ns = [await ctx.step(read_clock) for _ in range(steps)]
    gaps_us = sorted((after - before) / 1000 for before, after in pairwise(times_ns))
    p99_us = gaps_us[math.ceil(len(gaps_us) * 99 / 100) - 1]
    return {"steps": steps, "p50_us": round(median(gaps_us)), "p99_us": round(p99_us)}
