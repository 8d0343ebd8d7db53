"""The workflow and the queues of `bench.features.queues`, and a worker that has them."""

from __future__ import annotations

import time

from bench.harness import worker
from fusee import Context, Queue, workflow

BACKLOG = Queue("backlog", concurrency=100)
OTHER = Queue("other", concurrency=100)
served: list[str] = []


async def serve(name: str) -> None:
    served.append(name)


@workflow
async def job(ctx: Context) -> None:
    await ctx.step(serve, ctx.info.id)


class QueueWorker(worker.Worker):
    """A worker whose failover ends only when the queues work again."""

    more_workflows = (job,)

    async def commit(self) -> float:
        """Return the monotonic time of the result of a new run in a queue without a backlog."""
        await self._engine.options(queue=OTHER).run(job, next(self._ids))
        return time.clock_gettime(time.CLOCK_MONOTONIC)

    async def backlog(self) -> int:
        """Return how many runs wait."""
        return sum(queue.waiting for queue in await self._engine.queues.list())


if __name__ == "__main__":
    worker.main(QueueWorker)
