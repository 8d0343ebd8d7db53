"""A primary that is deposed at any moment returns to the state of the committed log (LD-2)."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING

import fusee
from fusee import Context, Query, Retry, Signal, current_step

if TYPE_CHECKING:
    from sim.harness.apps import Client, Service

from sim.harness.roles import RoleHarness

approve = Signal[str]("approve")
booked = Signal[str]("booked")
seen = Query[None, list[str]]("seen")


class Orders:
    """Everything that appends: steps, retries, draws, sleeps, timeouts, signals between runs."""

    def workflows(self, service: Service) -> list:
        @fusee.step(retry=Retry(3, initial=0.001, jitter=0))
        async def charge(order: str) -> str:
            answer = service.call(order=order)
            if current_step().attempt == 1:
                raise OSError("the till is busy")
            await asyncio.sleep(0)
            return answer

        async def pack(order: str, item: int) -> str:
            return service.call(order=order, item=item)

        @fusee.workflow
        async def order(ctx: Context, name: str) -> list[str]:
            parts: list[str] = []
            ctx.on_query(seen)(lambda: parts)
            parts.append(await ctx.step(charge, name))
            parts += await asyncio.gather(*(ctx.step(pack, name, item) for item in (1, 2)))
            await ctx.sleep(1)
            approved = await ctx.wait_for(approve)
            await ctx.external("book").signal(booked, f"{name} {approved} {ctx.uuid4()}")
            async with asyncio.timeout(60):
                parts.append(await ctx.step(pack, approved, 3))
            return parts

        @fusee.workflow
        async def book(ctx: Context, count: int) -> int:
            return len([await ctx.wait_for(booked) for _ in range(count)])

        self.order, self.book = order, book
        return [order, book]

    async def drive(self, client: Client) -> None:
        await client.start(self.book, "book", 2)
        await asyncio.gather(self._order(client, "anna"), self._order(client, "bert"))
        client.expect(await client.result("book"), 2, "the book")
        await client.start(self.book, "again", 1)
        await client.start(
            self.book, "again", 0, request="instead", on_conflict="terminate_existing"
        )
        client.expect(await client.result("again", 2), 0, "the run that took its place")

    async def _order(self, client: Client, name: str) -> None:
        await client.start(self.order, name, name)
        await client.refused(self.order, name, "another")
        await client.ask(name, seen)
        await client.signal(name, approve, "yes", f"approve {name}")
        await client.result(name)


def play(play: RoleHarness) -> None:
    play.app(Orders())
    play.everywhere()
    play.everywhere(surviving=2, seed=1)
