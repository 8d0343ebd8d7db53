"""A description shows a run before its first turn, and then as active while its step runs."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING

import fusee
from fusee import Context
from sim.checkers.run_states import misreported
from sim.harness.engine import EngineHarness

if TYPE_CHECKING:
    from sim.harness.apps import Client, Service


class OneStep:
    """The step lasts until its run has been described twice."""

    def __init__(self, play: EngineHarness) -> None:
        self._play = play
        self._is_described = False

    def workflows(self, service: Service) -> list:
        async def slow() -> None:
            service.call()
            await self.client.until(lambda: self._is_described)

        @fusee.workflow
        async def one_step(ctx: Context) -> None:
            await ctx.step(slow)

        self.one_step = one_step
        return [one_step]

    async def _describe(self) -> str | None:
        facts = self._play.ledger.facts
        before = len(facts.batches)
        info = await self.client.engine.get(self.one_step, "one").describe()
        for text in misreported(facts, before, info):
            self.client.blame(text)
        return info.state

    async def drive(self, client: Client) -> None:
        self.client = client
        # The start and the first turn share a batch, and this description comes between them.
        _, state = await asyncio.gather(client.start(self.one_step, "one"), self._describe())
        client.expect(state, "waiting", "the state before the first turn")
        await self._describe()
        self._is_described = True
        await client.result("one")


def play(play: EngineHarness) -> None:
    play.app(OneStep(play))
    play.finish()
