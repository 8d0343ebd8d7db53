"""A harness in which the application of a primary hangs, while its node goes on."""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from fusee.vr.state import MS
from sim.harness.stalls import StallHarness

PATIENCE_US: Final = 30_000_000
PAUSE_US: Final = 200_000


class HangHarness(StallHarness):
    """`hang_timeout` is half a second."""

    timing = replace(StallHarness.timing, hang_ns=500 * MS)

    async def hang_primary(self) -> float:
        """Block the primary's loop until it has handed over. Return how many seconds that took."""
        primary, world = await self.lead(), self.group.world
        began_us = world.now_us
        while primary.node.status().is_leading:
            self.expect(world.now_us < began_us + PATIENCE_US, "a hung primary keeps leading")
            primary.pause(PAUSE_US, app=True, node=False)
            await self.sleep(PAUSE_US / 2e6)
        took_s = (world.now_us - began_us) / 1e6
        await self.sleep(1.0)
        return took_s
