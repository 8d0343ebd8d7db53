"""Two workers together run no more functions than a limit has permits (SV-11)."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, Any

import fusee
from fusee import Context, Limit
from sim.harness.server import ServerHarness

if TYPE_CHECKING:
    from fusee.sdk.workflow import Workflow
    from sim.checkers.ledger import Ledger
    from sim.workloads.interpreter import Service


class LimitedHarness(ServerHarness):
    """Each run has one step, which needs the only permit."""

    def make_workflows(self, service: Service, ledger: Ledger) -> list[Workflow[Any, Any]]:
        @fusee.step(limit=Limit("one", 1))
        async def charge() -> None:
            service.call(ends=False)
            await asyncio.sleep(0.1)

        @fusee.workflow
        async def perform(ctx: Context, program: list[Any]) -> None:
            await ctx.step(charge)

        return [perform]


def play(play: LimitedHarness) -> None:
    async def story() -> None:
        for worker in await play.settle():
            await play.start_on(worker, [])
        play.expect_calls(2)

    play.run(story())
