"""A server and two workers in one process."""

from __future__ import annotations

import asyncio
from contextlib import AsyncExitStack, asynccontextmanager
from itertools import count
from typing import TYPE_CHECKING, Any

import fusee
from fusee import Engine
from fusee.base.checksum import shard_of
from fusee.base.limits import SHARD_COUNT
from fusee.server import Server
from fusee.wire.worker_messages import EndReason, SessionEnd
from tests.support.waiting import until

if TYPE_CHECKING:
    from collections.abc import AsyncIterator
    from pathlib import Path


class Cluster:
    """A server and two workers, which have half of the shards each."""

    def __init__(self, server: Server, workers: list[Engine]) -> None:
        self.server, self.workers = server, workers
        self.engine = workers[0]
        self._numbers = count()

    @property
    def sessions(self) -> list[Any]:
        return sorted(self.server.coordinator.sessions.values(), key=lambda one: one.name)

    def id_on(self, worker: int) -> str:
        """Return a new ID in a shard of this worker."""
        names = (f"run-{number}" for number in self._numbers)
        leases = self.sessions[worker].leases
        return next(name for name in names if shard_of(name, SHARD_COUNT) in leases)

    def end_session(self, worker: int) -> None:
        """Cut a worker off. It loses all that it has not committed, and then connects again."""
        end = SessionEnd(EndReason.SILENT, "the test has ended this session")
        self.server.coordinator.cut_off(self.sessions[worker], end)


@asynccontextmanager
async def cluster_of(path: Path, flows: list[Any], **options: Any) -> AsyncIterator[Cluster]:
    async with asyncio.timeout(60), AsyncExitStack() as stack:
        server = await stack.enter_async_context(Server.open(path, lease="60s"))
        workers = [
            await stack.enter_async_context(
                Engine.open(
                    server.url, workflows=flows, worker=fusee.WorkerConfig(name=name), **options
                )
            )
            for name in "ab"
        ]
        cluster = Cluster(server, workers)
        await until(
            lambda: [len(one.leases) for one in cluster.sessions] == [32, 32], every_s=0.002
        )
        yield cluster
