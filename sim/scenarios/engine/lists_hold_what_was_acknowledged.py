"""A list shows everything acknowledged before it, with the current search attributes."""

from __future__ import annotations

from typing import TYPE_CHECKING

import fusee
from fusee import Context, SearchKey

if TYPE_CHECKING:
    from sim.harness.apps import Client, Service

from sim.harness.engine import EngineHarness

size = SearchKey[int]("Size")


class Sizes:
    """Runs say their size, and are looked for at once."""

    def workflows(self, service: Service) -> list:
        @fusee.workflow
        async def sized(ctx: Context, number: int) -> int:
            ctx.set_search(size.set(number))
            return number

        self.sized = sized
        return [sized]

    async def drive(self, client: Client) -> None:
        for number in range(3):
            await client.start(self.sized, f"run-{number}", number)
            await client.result(f"run-{number}")
            counted = await client.engine.count(f"Size = {number} GROUP BY status")
            client.expect(counted.groups, {"completed": 1}, f"runs of size {number}")


def play(play: EngineHarness) -> None:
    play.app(Sizes())
    play.finish()
