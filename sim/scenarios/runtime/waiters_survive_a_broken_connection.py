"""A caller on a backup gets its result although the connection to the primary breaks.

See PL-4, CA-1.
"""

from __future__ import annotations

import asyncio

from sim.harness.cluster import ClusterHarness


def play(play: ClusterHarness) -> None:
    async def story() -> None:
        primary, machine = await play.lead(), play.backup()
        await play.start(machine, "a", [["sleep", 500]])
        waiting = asyncio.ensure_future(play.result(machine, "a"))
        await play.sleep(0.1)
        for end in play.group.network.between(machine.slot, primary.world.slot):
            end.abort()
        async with asyncio.timeout(5):
            await waiting

    play.run(story())
