"""Cancelling many parked runs neither fills the memory nor blocks the loop (PK-10, BK-5)."""

from __future__ import annotations

import asyncio
from collections import Counter
from typing import TYPE_CHECKING, Any

import fusee
from fusee import Context
from fusee.client import bulk

if TYPE_CHECKING:
    from sim.harness.apps import Client, Service

from sim.harness.engine import EngineHarness

COUNT = 800
CALLERS = 100


class SlowCaller:
    """Spends a millisecond on each request, and counts them by pass of the loop."""

    def __init__(self, client: Client) -> None:
        self.format_level = client.engine.runtime.client.format_level
        self.counts = Counter[int]()
        self._client = client

    async def call(self, request: Any) -> Any:
        self.counts[asyncio.get_running_loop().iterations] += 1
        self._client.block(0.001)
        return await self._client.engine.runtime.client.call(request)


class Waiters:
    """Runs that wait until they are cancelled."""

    def workflows(self, service: Service) -> list:
        @fusee.workflow
        async def waiter(ctx: Context) -> None:
            await ctx.wait_for("never")

        self.waiter = waiter
        return [waiter]

    async def drive(self, client: Client) -> None:
        engine, core = client.engine, client.engine.runtime.core
        names = [f"waiter {number}" for number in range(COUNT + CALLERS)]
        await asyncio.gather(*(client.start(self.waiter, name) for name in names))
        await asyncio.sleep(20)
        most = 0

        async def cancel_some(first: int) -> None:
            nonlocal most
            for name in names[first:COUNT:CALLERS]:
                await engine.get(self.waiter, name).cancel()
                most = max(most, len(core.ready))

        await asyncio.gather(*map(cancel_some, range(CALLERS)))
        client.expect(most <= 3 * CALLERS, True, f"few runs wait for a turn, not {most}")

        caller = SlowCaller(client)
        rest = bulk.selection_of(bulk.RunRef(name, 1) for name in names[COUNT:])
        await bulk.BulkCall(caller, bulk.control("cancel", "", "rest"), rest).run()
        client.expect(max(caller.counts.values()), bulk.BEGUN_MIN, "the requests of one pass")
        await client.until(lambda: not core.table.open_count)


def play(play: EngineHarness) -> None:
    play.app(Waiters())
    play.finish()
