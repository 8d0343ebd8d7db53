"""Count the live objects of this process before and after a test, to find leaks."""

from __future__ import annotations

import asyncio
import contextvars
import gc
import os
import threading
import types
from collections import Counter

from fusee.embed.engine import Engine
from fusee.engine.runs.run_state import RunState
from fusee.executor.attempt import Attempt
from fusee.journal.machine import Machine
from fusee.loop.workflow_loop import WorkflowLoop
from fusee.sdk.activation import Activation
from fusee.sdk.context import Context
from tests.support.waiting import until

WATCHED = (
    Activation,
    Attempt,
    Context,
    Machine,
    RunState,
    WorkflowLoop,
    asyncio.Future,
    contextvars.Context,
    types.AsyncGeneratorType,
    types.CoroutineType,
)


def live_timers() -> list[asyncio.TimerHandle]:
    """Return the running loop's timers that are not cancelled."""
    loop = asyncio.get_running_loop()
    if isinstance(loop, asyncio.BaseEventLoop):
        timers = loop._scheduled
    else:  # uvloop does not expose its timers.
        timers = [one for one in gc.get_referrers(loop) if type(one).__name__ == "TimerHandle"]
    return [timer for timer in timers if not timer.cancelled()]


async def remains() -> Counter[str]:
    """Count what should not pile up, once everything that is on its way out is gone."""
    for _ in range(3):
        await asyncio.sleep(0)
        gc.collect()
    found: Counter[str] = Counter()
    for thing in gc.get_objects():
        for kind in WATCHED:
            if isinstance(thing, kind):
                found[f"{kind.__module__}.{kind.__name__}"] += 1
    found["tasks"] = len(asyncio.all_tasks())
    found["timers"] = len(live_timers())
    found["threads"] = threading.active_count()
    found["descriptors"] = len(os.listdir("/proc/self/fd"))
    return found


def piled_up(before: Counter[str], after: Counter[str], times: int) -> dict[str, int]:
    """Return what there is more of, one or more for each time that something was done.

    One timer or thread more is of the moment: an engine that has nothing to do still looks around.
    """
    more = after - before
    return {kind: count for kind, count in more.items() if count >= times}


async def stored(engine: Engine) -> None:
    """Wait until the run store has everything, and memory has let go of what has finished."""
    runtime = engine.runtime
    assert runtime.feeder is not None
    runtime.feeder.tick()
    applied = asyncio.get_running_loop().create_future()
    runtime.feeder.store.when_applied(runtime.backend.node.committed_op, applied.set_result)
    assert await applied is None
    # A background job drops the runs in slices.
    await until(lambda: not runtime.feeder.eviction._is_releasing, every_s=0.001)
