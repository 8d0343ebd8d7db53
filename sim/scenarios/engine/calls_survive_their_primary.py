"""A call whose primary fails at any moment is applied once by the next primary (CA-1)."""

from __future__ import annotations

from typing import TYPE_CHECKING

import fusee
from fusee import Context, Signal

if TYPE_CHECKING:
    from sim.harness.apps import Client, Service

from sim.harness.roles import RoleHarness

more = Signal[int]("more")


class Counting:
    """Two runs of one ID, and signals that are counted."""

    def workflows(self, service: Service) -> list:
        @fusee.workflow
        async def adds(ctx: Context, count: int) -> int:
            return sum([await ctx.wait_for(more) for _ in range(count)])

        self.adds = adds
        return [adds]

    async def drive(self, client: Client) -> None:
        """Start without a request id of its own: the call itself has to remember what it is."""
        for ordinal, total in ((1, 3), (2, 7)):
            run = await client.engine.options(reuse="allow").start(self.adds, "a", 2)
            client.expect(run.ordinal, ordinal, "the run that was started")
            await run.signal(more, total - 1)
            await run.signal(more, 1)
            client.expect(await run.result(), total, "what the signals add up to")


def play(play: RoleHarness) -> None:
    play.app(Counting())
    for surviving in (0, 1, 2):
        play.away(surviving=surviving)
