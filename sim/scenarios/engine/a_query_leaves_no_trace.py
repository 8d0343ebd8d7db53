"""A query that takes a ticket is refused, and the run still has that ticket (GD-5)."""

from __future__ import annotations

from typing import TYPE_CHECKING

import fusee
from fusee import Context
from sim.harness.engine import EngineHarness

if TYPE_CHECKING:
    from sim.harness.apps import Client, Service


class Desk:
    """Hands out tickets through a query."""

    def workflows(self, service: Service) -> list:
        @fusee.workflow
        async def desk(ctx: Context) -> str:
            tickets = ["first", "second"]

            @ctx.on_query("next")
            def take() -> str:
                return tickets.pop(0)

            await ctx.sleep("1h")
            return " ".join(tickets)

        self.desk = desk
        return [desk]

    async def drive(self, client: Client) -> None:
        await client.start(self.desk, "one")
        try:
            answer = await client.engine.get("any", "one").query("next")
        except fusee.ReadOnlyViolation:
            answer = "refused"
        client.expect(answer, "refused", "the answer")
        client.expect(await client.result("one"), "first second", "the tickets")


def play(play: EngineHarness) -> None:
    play.app(Desk(), park_after_s=1e6)
    play.finish()
