"""One server with its worker processes and a client, and readings of their CPU time and memory."""

from __future__ import annotations

import asyncio
import os
import time
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass
from itertools import count
from pathlib import Path
from tempfile import mkdtemp
from typing import TYPE_CHECKING

from cluster.local.children import Child
from cluster.local.server import LocalServer
from fusee import Engine
from fusee.base.checksum import shard_of
from fusee.base.limits import LEASE_S, MIB, SHARD_COUNT

if TYPE_CHECKING:
    from collections.abc import AsyncGenerator, Iterable, Mapping

_numbers = count()


@dataclass
class Site:
    """The workers of each process are named by that process's index in `workers`."""

    server: LocalServer
    workers: list[Child]
    client: Engine

    async def shards_of(self, index: int) -> list[int]:
        """Wait until the workers have equal shares, and return the shards of one of them."""
        report = await self.server.balanced(len(self.workers))
        return list(next(one.leases for one in report.workers if one.name == str(index)))


@asynccontextmanager
async def open_site(
    parent: Path,
    processes: int,
    *,
    engines_each: int = 1,
    lease_s: float = LEASE_S,
    program: str = "bench.server.workers",
    variables: Mapping[str, str] | None = None,
) -> AsyncGenerator[Site]:
    """Start a server in a new directory, and yield once its workers have their shards.

    Each worker process runs the module `program`, with `variables` added to its environment.
    """
    directory = Path(mkdtemp(dir=parent))
    server = LocalServer(directory, lease_s)
    workers = [
        Child(
            program,
            *(server.url, str(index), str(engines_each)),
            log=directory / f"worker-{index}.log",
            enter=(),
            **(variables or {}),
        )
        for index in range(processes)
    ]
    async with AsyncExitStack() as stack:
        for process in (server.process, *workers):
            await stack.enter_async_context(process)
            await process.start()
        if workers:
            await server.balanced(processes * engines_each)
        client = Engine.open(server.url, wait="ready", blocked_after=None)
        yield Site(server, workers, await stack.enter_async_context(client))


def new_id() -> str:
    """Return a workflow ID that this process has not used."""
    return f"run-{next(_numbers)}"


def new_ids_in(shards: Iterable[int]) -> list[str]:
    """Return an unused workflow ID in each of the shards."""
    ids: list[str] = []
    for shard in shards:
        while shard_of(candidate := new_id(), SHARD_COUNT) != shard:
            pass
        ids.append(candidate)
    return ids


def cpu_s(process: Child) -> float:
    """Return the CPU time of all threads of a process. It needs Linux."""
    return time.clock_gettime((~process.pid << 3) | 2)  # As clock_getcpuclockid(3) computes it.


async def settled_cpu_s(process: Child) -> float:
    """Return the CPU time of a server once it has finished storing what it has committed."""
    while True:
        before_s = cpu_s(process)
        await asyncio.sleep(0.3)
        if cpu_s(process) - before_s < 0.02:
            return cpu_s(process)


def resident_mib(process: Child) -> float:
    """Return the resident memory of a process. It needs Linux."""
    pages = int(Path(f"/proc/{process.pid}/statm").read_text().split()[1])
    return pages * os.sysconf("SC_PAGE_SIZE") / MIB
