"""A worker that serves the pool with one slot: `python -m bench.placement.worker URL NAME COUNT`.

With NAME "idle", the process instead has COUNT workers, each alone in a fleet that gets no runs.
"""

from __future__ import annotations

import asyncio
import os
import sys
from contextlib import AsyncExitStack

from bench.placement.workflows import POOL, QUEUES, STEPS, WORKFLOWS
from cluster.local.children import end_with_parent
from fusee import Context, Engine, workflow
from fusee.loop.host_support import new_loop

IDLE = "idle"
FLEET_VARIABLE = "BENCH_FLEET"


def busy_worker(url: str) -> Engine:
    """Return a worker with one thread for its own steps, and one slot for those of the pool."""
    fleet, queues = os.environ.get(FLEET_VARIABLE) or None, list(QUEUES.values())
    engine = Engine.open(url, workflows=WORKFLOWS, queues=queues, sync_threads=1, fleet=fleet)
    engine.serve(POOL, steps=STEPS, slots=1)
    return engine


def idle_worker(url: str, fleet: str) -> Engine:
    """Return a worker whose fleet has one workflow of its own."""

    @workflow(name=fleet)
    async def unused(ctx: Context) -> None: ...

    return Engine.open(url, workflows=[unused], fleet=fleet)


async def serve(url: str, name: str, count: int) -> None:
    """Keep the engines open until the process is killed."""
    async with AsyncExitStack() as stack:
        for number in range(count):
            engine = idle_worker(url, f"idle-{number}") if name == IDLE else busy_worker(url)
            await stack.enter_async_context(engine)
        await asyncio.Event().wait()


if __name__ == "__main__":
    end_with_parent()
    asyncio.run(serve(sys.argv[1], sys.argv[2], int(sys.argv[3])), loop_factory=new_loop)
