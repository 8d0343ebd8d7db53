"""A deletion that is not committed leaves the run unchanged (RS-15)."""

from __future__ import annotations

from typing import TYPE_CHECKING

import fusee
from fusee import Context

if TYPE_CHECKING:
    from sim.harness.apps import Client, Service

from sim.harness.roles import RoleHarness


class Rounds:
    def workflows(self, service: Service) -> list:
        def note(number: int) -> str:
            return service.call(number=number)

        @fusee.workflow
        async def short(ctx: Context, number: int) -> str:
            return await ctx.step(note, number)

        self.short = short
        return [short]

    async def drive(self, client: Client) -> None:
        for number in (1, 2, 3):
            request = f"request {number}"
            ordinal = await client.start(self.short, "a", number, request=request, reuse="allow")
            await client.result("a", ordinal)
            await client.start(self.short, f"kept {number}", number)
            if number > 1:
                await client.engine.delete("a", number - 1)
            await client.result(f"kept {number}")
        client.expect(await client.engine.delete("a", 2), False, "a run that is gone")


def play(play: RoleHarness) -> None:
    play.app(Rounds())
    play.everywhere(seed=3)
    play.everywhere(surviving=1, seed=3, comes_back=True)
