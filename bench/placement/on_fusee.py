"""Fusee in a trial of `task_trial`: a server with workers and a client, or a group.

A task is a run. `python -m bench.placement.on_fusee DIRECTORY NAME ADDRESSES` is one replica.
"""

import asyncio
import json
import sys
from collections.abc import AsyncGenerator
from contextlib import AsyncExitStack, asynccontextmanager
from pathlib import Path

from bench.harness.deployment import ROOT, cluster_command, group_addresses
from bench.placement.measures import WORKER
from bench.placement.task_trial import WORKERS, Enqueue
from bench.placement.workflows import POOL, STEPS, one_task
from bench.server.site import open_site
from cluster.local.children import Child, end_with_parent
from fusee import Cluster, Engine
from fusee.loop.host_support import new_loop


@asynccontextmanager
async def started(variant: str, directory: Path, cache: Path) -> AsyncGenerator[Enqueue]:
    """The variants "served" and "group" send each run's step to the pool. "unpooled" does not."""
    pool = None if variant == "unpooled" else POOL
    async with AsyncExitStack() as stack:
        if variant == "group":
            engine = await _join_group(stack, directory)
        else:
            site = await stack.enter_async_context(open_site(directory, WORKERS, program=WORKER))
            engine = site.client
        start = engine.sync.start
        yield lambda number, sent_ns: start(one_task, f"task-{number}", pool, number, sent_ns)


def _replica(directory: Path, name: str, addresses: dict[str, str]) -> Engine:
    cluster = Cluster(name, addresses)
    engine = Engine.open(directory / name, workflows=[one_task], cluster=cluster, wait="listening")
    engine.serve(POOL, steps=STEPS, slots=1)
    return engine


async def _join_group(stack: AsyncExitStack, directory: Path) -> Engine:
    """Start two replicas, and be the third. The producers thus run on a backup."""
    addresses = group_addresses()
    *others, own = addresses
    for name in others:
        arguments = str(directory), name, json.dumps(addresses)
        child = Child(__name__, *arguments, log=directory / f"{name}.log", enter=())
        await (await stack.enter_async_context(child)).start()
    engine = await stack.enter_async_context(_replica(directory, own, addresses))
    await asyncio.to_thread(cluster_command, ROOT, addresses, "init")
    return engine


async def _serve(directory: str, name: str, addresses: str) -> None:
    async with _replica(Path(directory), name, json.loads(addresses)):
        await asyncio.Event().wait()


if __name__ == "__main__":
    end_with_parent()
    asyncio.run(_serve(*sys.argv[1:]), loop_factory=new_loop)
