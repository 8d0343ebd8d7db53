"""A parent that returns before its child is held, also after a continue-as-new (CH-12)."""

from __future__ import annotations

import asyncio
from dataclasses import replace
from typing import TYPE_CHECKING

import fusee
from fusee import Context

if TYPE_CHECKING:
    from sim.harness.apps import Client, Service

from sim.harness.engine import EngineHarness


class Checkout:
    def workflows(self, service: Service) -> list:
        @fusee.workflow
        async def receipt(ctx: Context) -> str:
            await ctx.sleep("1m")
            return "sent"

        @fusee.workflow
        async def checkout(ctx: Context, continues: bool) -> None:
            if ctx.info.ordinal == 1:
                ctx.child(receipt, f"{ctx.info.id}-receipt")
            return ctx.continue_as_new(False) if continues else None

        self.checkout = checkout
        return [checkout, receipt]

    async def drive(self, client: Client) -> None:
        for name, continues in (("a", False), ("b", True)):
            await client.start(self.checkout, name, continues)
            await asyncio.sleep(1)
            client.expect(await client.result(f"{name}-receipt"), "sent", "the child's end")
            await asyncio.sleep(1)
            await (await client.engine.get(self.checkout, name).retry()).result()


def play(play: EngineHarness) -> None:
    play.app(Checkout())
    play.world.settings = replace(play.world.settings, is_strict=True)
    play.finish()
