"""A run is listed as retrying although another of its tasks has called a step since (RS-33)."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING

import fusee
from fusee import Context, Retry
from sim.checkers.run_states import misreported
from sim.harness.engine import EngineHarness

if TYPE_CHECKING:
    from sim.harness.apps import Client, Service


class TwoTasks:
    """One step fails once. The other task calls its second step after that, and it takes long."""

    def __init__(self, play: EngineHarness) -> None:
        self._play = play
        self._is_listed = False

    def workflows(self, service: Service) -> list:
        async def flaky() -> None:
            service.call()
            if not self._is_listed:
                raise ConnectionError("503")

        async def first() -> None:
            service.call()
            await self.client.until(lambda: self._play.ledger.facts.attempts_failed)

        async def second() -> None:
            service.call()
            await self.client.until(lambda: self._is_listed)

        @fusee.workflow
        async def two_tasks(ctx: Context) -> None:
            async def steps() -> None:
                await ctx.step(first)
                await ctx.step(second)

            await asyncio.gather(ctx.options(retry=Retry(None, initial="2s")).step(flaky), steps())

        self.two_tasks = two_tasks
        return [two_tasks]

    async def drive(self, client: Client) -> None:
        self.client, facts = client, self._play.ledger.facts
        await client.start(self.two_tasks, "one")
        await client.until(lambda: "one/1/3" in facts.scheduled)
        before = len(facts.batches)
        (row,) = [row async for row in client.engine.runs()]
        for text in misreported(facts, before, row):
            client.blame(text)
        client.expect((row.state, row.error), ("retrying", "ConnectionError: 503"), "the row")
        self._is_listed = True
        await client.result("one")


def play(play: EngineHarness) -> None:
    play.app(TwoTasks(play))
    play.finish()
