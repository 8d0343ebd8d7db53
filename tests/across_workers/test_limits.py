"""The server counts the permits of limits for all workers (SV-11)."""

from __future__ import annotations

import asyncio
import time
from typing import TYPE_CHECKING, Any

import fusee
from fusee import Context, Engine
from fusee.server import Server
from tests.across_workers.cluster import cluster_of
from tests.support.waiting import until

if TYPE_CHECKING:
    from pathlib import Path


class Work:
    """A limited step whose functions run until `go` is set."""

    def __init__(self, limit: Any) -> None:
        self.go = asyncio.Event()
        self.running = self.most = 0
        self.starts: list[float] = []

        @fusee.step(limit=limit)
        async def work() -> None:
            self.starts.append(time.monotonic())
            self.running += 1
            self.most = max(self.most, self.running)
            try:
                await self.go.wait()
            finally:
                self.running -= 1

        @fusee.workflow
        async def job(ctx: Context) -> None:
            await ctx.step(work)

        self.job = job


async def until_counted(engine: Engine, in_use: int, waiting: int) -> None:
    await until(
        engine.limits.list,
        lambda limits: [(one.in_use, one.waiting) for one in limits] == [(in_use, waiting)],
        every_s=0.005,
    )


def test_two_workers_share_a_limit_and_its_changes(tmp_path: Path) -> None:
    async def main() -> None:
        work = Work(fusee.Limit("db", 2))
        async with cluster_of(tmp_path, [work.job]) as cluster:
            engine = cluster.engine
            runs = [await engine.start(work.job, cluster.id_on(n % 2)) for n in range(8)]
            await until_counted(engine, 2, 6)
            await cluster.workers[1].limits.set("db", 3)
            await until_counted(engine, 3, 5)
            await until(lambda: work.running == 3, every_s=0.002)
            work.go.set()
            await asyncio.gather(*(run.result() for run in runs))
            await until_counted(engine, 0, 0)
        assert work.most == 3
        async with Engine.open(tmp_path, workflows=[work.job]) as standalone:
            assert [one.size for one in await standalone.limits.list()] == [3]

    asyncio.run(main())


def test_two_workers_share_the_tokens_of_a_rate_limit(tmp_path: Path) -> None:
    async def main() -> None:
        work = Work(fusee.RateLimit("api", 50, per="1s", burst=1))
        work.go.set()
        async with cluster_of(tmp_path, [work.job]) as cluster:
            ids = [cluster.id_on(n % 2) for n in range(8)]
            await asyncio.gather(*(cluster.engine.run(work.job, one) for one in ids))
        assert work.starts[-1] - work.starts[0] >= 7 * 0.019

    asyncio.run(main())


def test_a_slow_rate_holds_across_a_restart_of_the_server_and_a_change_of_mode(
    tmp_path: Path,
) -> None:
    async def main() -> None:
        work = Work(fusee.RateLimit("sms", 1, per="1h").key("customer"))
        work.go.set()
        async with cluster_of(tmp_path, [work.job]) as cluster:
            await cluster.engine.run(work.job, "first")
        async with cluster_of(tmp_path, [work.job]) as cluster:
            await cluster.engine.start(work.job, "second")
            await until_counted(cluster.engine, 0, 1)
        async with Engine.open(tmp_path, workflows=[work.job]) as standalone:
            await until_counted(standalone, 0, 1)
        assert len(work.starts) == 1

    asyncio.run(main())


def test_a_worker_keeps_its_permits_when_its_session_ends(tmp_path: Path) -> None:
    async def main() -> None:
        work = Work(fusee.Limit("db", 1))
        async with cluster_of(tmp_path, [work.job]) as cluster:
            engine = cluster.workers[1]
            ids = cluster.id_on(0), cluster.id_on(1)
            first = await engine.start(work.job, ids[0])
            await until(lambda: work.running, every_s=0.002)
            second = await engine.start(work.job, ids[1])
            await until_counted(engine, 1, 1)
            cluster.end_session(0)
            await first.describe()
            await until_counted(engine, 1, 1)
            work.go.set()
            await asyncio.gather(first.result(), second.result())
        assert (work.most, len(work.starts)) == (1, 2)

    asyncio.run(main())


def test_a_restarted_server_learns_the_permits_that_are_out(tmp_path: Path) -> None:
    async def main() -> None:
        work = Work(fusee.Limit("db", 2))
        async with cluster_of(tmp_path, [work.job]) as cluster:
            engine = cluster.engine
            ids = [cluster.id_on(int(n < 2)) for n in range(5)]
            runs = [await engine.start(work.job, one) for one in ids]
            await until_counted(engine, 2, 3)
            await until(lambda: work.running == 2, every_s=0.002)
            await cluster.server.close()
            async with Server.open(tmp_path, lease="60s"):
                await until_counted(engine, 2, 3)
                work.go.set()
                await asyncio.gather(*(run.result() for run in runs))
        assert (work.most, len(work.starts)) == (2, 5)

    asyncio.run(main())


def test_the_definition_of_the_newest_worker_applies(tmp_path: Path) -> None:
    async def main() -> None:
        async with Server.open(tmp_path) as server:
            for size in (1, 4):
                limit = fusee.Limit("db", size)
                flows = [Work(limit).job]
                async with Engine.open(
                    server.url, workflows=flows, limits=[limit], deploy_check=False
                ) as engine:
                    assert [one.size for one in await engine.limits.list()] == [size]

    asyncio.run(main())
