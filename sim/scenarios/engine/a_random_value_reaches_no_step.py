"""A run is held before it uses a random value, unless it has recorded that use (GD-1, GD-3)."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING
from uuid import uuid4

import fusee
from fusee import Context
from sim.checkers.mistakes import expect_hold
from sim.harness.engine import EngineHarness

if TYPE_CHECKING:
    from sim.harness.apps import Client, Service


class Payments:
    """Its first process only warns of the mistake, and dies while the first run sleeps."""

    def workflows(self, service: Service) -> list:
        async def charge(version: int | None) -> str:
            return service.call(version=version)

        @fusee.workflow
        async def pay(ctx: Context) -> str:
            await ctx.step(charge, uuid4().version)  # The seed must decide what the step gets.
            await ctx.sleep("1s")
            return "paid"

        self.pay = pay
        return [pay]

    async def drive(self, client: Client) -> None:
        await client.start(self.pay, "begun")
        client.expect(await client.result("begun"), "paid", "the result")
        await client.start(self.pay, "new")
        await expect_hold(client, "new", "random-in-workflow")


def play(play: EngineHarness) -> None:
    play.app(Payments())
    play.world.settings = replace(play.world.settings, is_strict=False)
    play.at(record="Scheduled", position=2).crash("landed")
    play.live()
    play.world.settings = replace(play.world.settings, is_strict=True)
    play.live()
