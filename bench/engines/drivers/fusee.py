"""Fusee with default settings: standalone, or as the primary of three replicas on loopback.

As a program, this module is a backup: `python -m bench.engines.drivers.fusee DIR NAME ADDRESSES`.
"""

from __future__ import annotations

import asyncio
import json
import sys
from pathlib import Path

import fusee
from bench.engines.drivers import Driver
from bench.engines.servers import Servers
from bench.engines.step import ORDER, count_down_async, pay_async, recording
from bench.harness.deployment import ROOT, cluster_command, group_addresses
from bench.harness.payloads import State
from fusee import Cluster, Context, Engine, Queue, workflow

QUEUE = Queue("bench", concurrency=100)


@workflow
async def chain(ctx: Context, run: int, left: int) -> int:
    """Run the steps."""
    steps = 0
    while left:
        left = await ctx.step(count_down_async, run, left)
        steps += 1
    return steps


@workflow
async def order_chain(ctx: Context, run: int, left: int) -> int:
    """Pass the order through the steps."""
    order, steps = ORDER, 0
    while order.state is not State.PAID:
        order = await ctx.step(pay_async, run, left - steps, order)
        steps += 1
    return steps


async def _open(directory: Path, cluster: Cluster | None) -> Engine:
    return await Engine.open(
        directory, workflows=[chain, order_chain], cluster=cluster
    ).__aenter__()


class FuseeDriver(Driver):
    """The variants are `local` and `replicated`."""

    async def start(self, variant: str, servers: Servers) -> dict[str, str]:
        if variant == "local":
            self._engine = await _open(servers.directory / "data", None)
        else:
            await self._start_group(servers)
        return {"fusee": fusee.__version__}

    async def _start_group(self, servers: Servers) -> None:
        addresses = group_addresses()
        me, *backups = addresses
        for name in backups:
            arguments = [servers.directory / name, name, json.dumps(addresses)]
            servers.start(name, [sys.executable, "-m", __name__, *arguments])
        self._engine = await _open(servers.directory / me, Cluster(me, addresses))
        await asyncio.to_thread(cluster_command, ROOT, addresses, "init")
        await self.run(-1, 1)
        if not recording.stamps:  # The step ran in another process, so that one is the primary.
            failover = ("failover", "--to", me, "--yes")
            await asyncio.to_thread(cluster_command, ROOT, addresses, *failover)

    async def run(self, number: int, steps: int) -> int:
        return await self._engine.run(chain, f"run-{number}", number, steps)

    async def run_order(self, number: int, steps: int) -> int:
        return await self._engine.run(order_chain, f"order-{number}", number, steps)

    async def run_queued(self, numbers: range) -> int:
        """Run `chain` with one step for each number, through a queue. Return the count of steps."""
        queued = self._engine.options(queue=QUEUE)
        return sum(await asyncio.gather(*(queued.run(chain, f"q-{n}", n, 1) for n in numbers)))


DRIVER = FuseeDriver


async def _run_backup(directory: str, name: str, addresses: str) -> None:
    engine = await _open(Path(directory), Cluster(name, json.loads(addresses)))
    while not engine.stopped:  # noqa: ASYNC110
        await asyncio.sleep(1)


if __name__ == "__main__":
    asyncio.run(_run_backup(*sys.argv[1:]))
