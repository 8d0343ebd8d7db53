"""A process with one or more workers: `python -m bench.server.workers URL NAME COUNT`."""

from __future__ import annotations

import asyncio
import sys
from contextlib import AsyncExitStack

from bench.server.workflows import WORKFLOWS
from cluster.local.children import end_with_parent
from fusee import Engine, WorkerConfig
from fusee.loop.host_support import new_loop


async def serve(url: str, name: str, count: int) -> None:
    """Keep the engines open until the process is killed."""
    async with AsyncExitStack() as stack:
        for _ in range(count):
            worker = WorkerConfig(name=name)
            engine = Engine.open(url, workflows=WORKFLOWS, worker=worker, blocked_after=None)
            await stack.enter_async_context(engine)
        await asyncio.Event().wait()


if __name__ == "__main__":
    end_with_parent()
    with asyncio.Runner(loop_factory=new_loop) as runner:
        runner.run(serve(sys.argv[1], sys.argv[2], int(sys.argv[3])))
