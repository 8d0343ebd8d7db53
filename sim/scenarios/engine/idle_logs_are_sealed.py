"""A log that has been idle is sealed, and takes the next batch as if nothing had been."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING

from sim.harness.engine import EngineHarness
from sim.scenarios.engine.a_failed_write_is_the_end import Steps

if TYPE_CHECKING:
    from sim.harness.apps import Client


class Idle(Steps):
    async def drive(self, client: Client) -> None:
        await client.start(self.steps, "one")
        await client.result("one")
        await asyncio.sleep(0.03)
        await client.start(self.steps, "two")
        await client.result("two")


def play(play: EngineHarness) -> None:
    play.app(Idle())
    play.finish()
